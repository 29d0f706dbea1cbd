# The incident in which the trust document or the beat keys have expired.
# ../runbook.py describes the fields. Run `make docs` after a change.

- name: expired-trust-document
  title: The trust document or the beat keys have expired
  symptoms: >-
    All sidecars deny all requests, and the authorities sign no beats. `epochgate check` names what
    has expired.
  cause: >-
    The trust document has a signed expiry date, and each key in it can have one. No newer version
    was published before that date.
  steps:
    - text: Find out what has expired.
      command: epochgate check --only expiry
      exit_status: 1
    - text: Write the next version. It keeps all keys, and extends those with an expiry date.
      command: epochgate trust renew --expires "$LIFETIME" --keys "$LIFETIME" --out renewal.json
    - text: Sign it with the root keys.
      command: epochgate trust sign renewal.json
    - text: >-
        Publish it. Sidecars and authorities need no restart. Afterwards, copy the new version into
        `trust.file` on all machines.
      command: epochgate trust publish renewal.json
    - text: Confirm that the gates are open.
      command: epochgate check --only sidecars --wait 30s
  variables:
    LIFETIME: How long the new version is valid, such as 365d.
  alerts: [EpochgateExpired, EpochgateGateClosed]
  reasons: [EG604, EG606]
