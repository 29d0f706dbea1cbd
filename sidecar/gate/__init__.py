"""Everything that only a sidecar runs. With `core/`, this is the code that can forward a request.

`run.py` starts it. A gate imports nothing but `audit/`, `runtime/`, `core/` and `fence/`.
"""
