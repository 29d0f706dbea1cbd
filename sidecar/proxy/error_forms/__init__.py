"""The forms in which clients of different protocols expect an error.

1. `failure.py` describes what went wrong, whatever the protocol.
2. `caller.py` finds the form for a request, and `json_rpc.py` finds the ID that the error repeats.
3. `forms.py` has the table of forms, and writes a failure in one of them.
"""
