# Incidents in which a signed object has expired.
# ../runbook.py describes the fields. Run `make docs` after a change.

- name: expired-epoch
  title: The epoch has expired
  symptoms: All sidecars deny all requests with `EG102`, and the response names the cause `EG109`.
  cause: Each epoch has a signed expiry date, and no newer epoch was issued before it.
  steps:
    - text: Confirm that the epoch has expired.
      command: epochgate check --only expiry
      exit_status: 1
    - text: Sign the same policy and routes again with the epoch keys. The sidecars need no restart.
      command: epochgate epoch renew --reason "$REASON" --yes --watch
  variables:
    REASON: Text for the signed epoch, such as the number of your ticket.
  alerts: [EpochgateExpired, EpochgateGateClosed]
  reasons: [EG109]
