"""The agent of an injected pod: it runs the probes of the service, and knows nothing of governance.

Every gated pod runs this process, so it imports only small parts of the standard library.
"""
