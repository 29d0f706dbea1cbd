"""The requests with which one service is asked for its models."""

from dataclasses import dataclass, field
from http import HTTPStatus

from sidecar.core.instant import BootNs, ms_until
from sidecar.deployment.scaffold import probe
from sidecar.deployment.scaffold.probe import Json
from sidecar.runtime.config.sections import Address
from sidecar.runtime.host import clock

_NOT_READY = (
    0,
    HTTPStatus.TOO_MANY_REQUESTS,
    HTTPStatus.BAD_GATEWAY,
    HTTPStatus.SERVICE_UNAVAILABLE,
    HTTPStatus.GATEWAY_TIMEOUT,
)


class NoAnswerError(Exception):
    """The service is away, slow or still loading, so an earlier list may still be right."""


class RefusedError(Exception):
    """The service does not tell what was asked. The message is a clause that says why."""


@dataclass(frozen=True, slots=True)
class Inquiry:
    """One attempt to read the models of a service.

    Attributes:
        service: Its address.
        deadline: Boot time after which no further request is sent.
        known: What earlier attempts have read about things that never change, by their digest.
        api_key: Sent as a bearer token, unless it is empty.
    """

    service: Address
    deadline: BootNs
    known: dict[str, tuple[str, str]] = field(default_factory=dict)
    api_key: str = field(default="", repr=False)

    def read(self, path: str, body: str | None = None, *, may_recover: bool = False) -> Json:
        """Return the JSON object of a GET request, or of a POST request if there is a body.

        With `may_recover`, status 500 counts as a fault that will pass.

        Raises:
            NoAnswerError: the service does not answer now.
            RefusedError: it answers with something else.
        """
        left_s = min(probe.TIMEOUT_S, ms_until(self.deadline, clock.now().boot) / 1000)
        if left_s <= 0:
            raise NoAnswerError
        method, headers = ("POST", {"content-type": "application/json"}) if body else ("GET", {})
        if self.api_key:
            headers["authorization"] = f"Bearer {self.api_key}"
        response = probe.send(self.service, method, path, headers, body, left_s)
        has_failed = may_recover and response.status == HTTPStatus.INTERNAL_SERVER_ERROR
        if has_failed or response.status in _NOT_READY:
            raise NoAnswerError
        if response.status in (HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN):
            raise RefusedError("the service wants an API key")
        if response.status != HTTPStatus.OK:
            keyless = "" if self.api_key else " without an API key"
            raise RefusedError(f"{path} answers with status {response.status}{keyless}")
        if not response.body:
            raise RefusedError(f"the answer to {path} is too long or is no JSON object")
        return response.body
