"""The incident in which the trust document or the beat keys have expired."""

from sidecar.explain.runbook import Runbook, Step

INCIDENTS = (
    Runbook(
        name="expired-trust-document",
        title="The trust document or the beat keys have expired",
        symptoms="All sidecars deny all requests, and the authorities sign no beats. `epochgate "
        "check` names what has expired.",
        cause="The trust document has a signed expiry date, and each key in it can have one. No "
        "newer version was published before that date.",
        steps=(
            Step("Find out what has expired.", "epochgate check --only expiry", exit_status=1),
            Step(
                "Write the next version. It keeps all keys, and extends those with an expiry date.",
                'epochgate trust renew --expires "$LIFETIME" --keys "$LIFETIME" --out renewal.json',
            ),
            Step("Sign it with the root keys.", "epochgate trust sign renewal.json"),
            Step(
                "Publish it. Sidecars and authorities need no restart. Afterwards, copy the new "
                "version into `trust.file` on all machines.",
                "epochgate trust publish renewal.json",
            ),
            Step("Confirm that the gates are open.", "epochgate check --only sidecars --wait 30s"),
        ),
        variables={"LIFETIME": "How long the new version is valid, such as 365d."},
        alerts=("EpochgateExpired", "EpochgateGateClosed"),
        reasons=("EG604", "EG606"),
    ),
)
