"""The data plane: HTTP/1.1 connections of clients, and one upstream connection for each of them.

A request passes these modules in this order:

1. `server.py` and `listener.py` accept a connection, unless `connection_limit.py` refuses it.
2. `downstream.py` reads from the connection and runs one exchange after the other.
3. `http1/request_parser.py` parses the request head.
4. `exchange.py` decides, records the decision, forwards the request, and records the outcome.
5. `request_body.py` reads the request body.
6. `upstream/connection.py` carries the request to the upstream.
7. `response.py` relays the response. `local_reply.py` makes the responses of the proxy itself.
8. After a WebSocket handshake, `websocket/exchange.py` relays frames in both directions.

Source: RFC 9110; RFC 9112.
"""
