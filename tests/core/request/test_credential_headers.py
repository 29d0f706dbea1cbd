"""Which names of headers mean a credential."""

import pytest

from sidecar.core.request.credential_headers import is_credential

CREDENTIALS = """
    api-key authorization cookie parent-decision proxy-authorization set-cookie x-api-key
    x-auth-token x-goog-api-key x-amz-security-token x-forwarded-authorization x_api_key apikey
    ocp-apim-subscription-key cf-access-client-secret cf-access-jwt-assertion x-amzn-oidc-data
    x-amzn-oidc-accesstoken private-token x-vault-token helicone-auth x-api-key-v2 x-db-password
    x-hub-signature-256 mcp-session-id sec-websocket-protocol x-acme-token-value X-New-Vendor-Key
"""
HARMLESS = """
    x-request-id traceparent user-agent x-tenant idempotency-key x-idempotency-key x-token-count
    x-max-tokens x-auth-request-user x-api-key-id x-author x-bypass x-keyboard x-forwarded-for
"""


@pytest.mark.parametrize(("names", "expected"), [(CREDENTIALS, True), (HARMLESS, False)])
def test_a_credential_is_recognised_by_the_words_of_its_name(names, expected):
    assert [name for name in names.split() if is_credential(name) != expected] == []
