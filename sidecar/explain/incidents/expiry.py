"""Incidents in which a signed object has expired."""

from sidecar.explain.runbook import Runbook, Step

INCIDENTS = (
    Runbook(
        name="expired-epoch",
        title="The epoch has expired",
        symptoms="All sidecars deny all requests with `EG102`, and the response names the cause "
        "`EG109`.",
        cause="Each epoch has a signed expiry date, and no newer epoch was issued before it.",
        steps=(
            Step(
                "Confirm that the epoch has expired.",
                "epochgate check --only expiry",
                exit_status=1,
            ),
            Step(
                "Sign the same policy and routes again with the epoch keys. The sidecars need no "
                "restart.",
                'epochgate epoch renew --reason "$REASON" --yes --watch',
            ),
        ),
        variables={"REASON": "Text for the signed epoch, such as the number of your ticket."},
        alerts=("EpochgateExpired", "EpochgateGateClosed"),
        reasons=("EG109",),
    ),
)
