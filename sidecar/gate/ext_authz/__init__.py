"""External authorization: another proxy carries the traffic and asks the sidecar for decisions.

1. `http_server.py` and `http_connection.py`, or `grpc_server.py`, receive an authorization request.
2. `original_request.py` rebuilds the client's request from it, and parses that as the proxy would.
3. `check.py` decides, records the decision, and checks the lease again.
4. `answer.py` makes the headers and the body of the answer.

Every failure is answered with a denial and status 403. Proxies take other statuses, gRPC errors and
closed connections for a fault of the sidecar, and can be configured to forward the request then.
"""
