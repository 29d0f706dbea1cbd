"""The log store: keeps copies of the audit logs of many sidecars, so that they outlive their pods.

    receiver -> store -> stored_log -> <state.dir>/logs/SERVICE/LOG
       |          |
    tokens    retention, shares

Each copy has the files of the original, so all commands that read a log can read the copy.
"""
