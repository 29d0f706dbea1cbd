"""The forms in which clients of different protocols expect an error.

1. `failure.py` describes what went wrong, whatever the protocol.
2. `caller.py` finds the form for a request, and `json_rpc.py` finds the ID that the error repeats.
3. `forms.py` writes a failure in that form.

The table of the forms is `fence/protocols.py`, because the fence answers clients as well.
"""
