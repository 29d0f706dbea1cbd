"""Recognise the headers that carry credentials by their names.

Vendors keep inventing such headers, so this is a rule about the words of a name:

* Some words mean a credential wherever they are, as in `x-forwarded-authorization`.
* Others do so only at the end: `x-amz-security-token` is a credential, `x-token-count` is not. A
  version or a word such as `value` may follow them.
* A few keys are known not to be secret, such as `idempotency-key`.
* A few headers carry credentials although their names do not say so.
"""

import re

_BETWEEN = "[^a-z0-9]"
_ANYWHERE = (
    "authori[sz]ation|passw(?:or)?d|passphrase|secret|credential|cookie|bearer|jwt|assertion"
)
_LAST = (
    "token|key|auth|authentication|authenticate|session|signature|hmac|ticket|pwd|otp|csrf|xsrf"
    f"|dpop|session{_BETWEEN}?id|(?:^|{_BETWEEN})(?:pass|pin|sig|sid)"
)
_SUFFIX = f"(?:{_BETWEEN}?(?:v?[0-9]{{1,3}}|value|data|header|b64|base64)){{0,2}}"
_NOT_SECRET = f"(?:idempotency|routing|partition|shard|cache|public){_BETWEEN}?key$"
_KNOWN = "^(?:parent.decision|sec.websocket.protocol|x.amzn.oidc.data)$"

# JSON Schemas contain this pattern too, so it uses only what ECMA-262 has.
PATTERN = f"{_ANYWHERE}|{_KNOWN}|^(?!.*{_NOT_SECRET}).*(?:{_LAST}){_SUFFIX}$"
_COMPILED = re.compile(PATTERN)
_NAME_MAX = 256  # the longest name that a policy can list


def is_credential(name: str) -> bool:
    """Return whether a header of this name is taken to carry a credential."""
    return _COMPILED.search(name[-_NAME_MAX:].lower()) is not None
