"""Middleware that runs in the service and refuses requests whose permit has expired.

A sidecar can be paused between its last look at the clock and its write to the service. The sidecar
cannot prevent this, so the service must refuse such a late request. The sidecar adds two deadlines
and a MAC to each permitted request, and the middleware checks them before it calls the application.

    check         checks one request with a key and two clock readings; without I/O
    guard         reads the key file and the clocks
    protocols     the forms in which the clients of each protocol expect an error
    asgi, wsgi    middleware for the two interfaces of Python services

Rules:

* Only the standard library and this folder are imported. The folder can be copied into the image of
  a service, which needs no other part of Epochgate.
* A request that cannot be verified is refused: if there is no key, if the server does not provide
  the exact request target, or if a header occurs twice.
"""
