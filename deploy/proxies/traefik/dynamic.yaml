# The dynamic configuration that traefik.yaml reads.
http:
  routers:
    # Each router that leads to the service needs the middleware. Put middlewares that change the
    # path before it, so that the service gets exactly the target about which the gate has decided.
    model:
      entryPoints: [clients]
      rule: PathPrefix(`/`)
      middlewares: [no-upgrade, epochgate]
      service: model
    # Traefik asks once for each WebSocket, before the handshake. It ignores other upgrades, because
    # the requests inside an upgraded connection, such as h2c, would pass without a question.
    model-websocket:
      entryPoints: [clients]
      rule: PathPrefix(`/`) && HeaderRegexp(`Upgrade`, `(?i)^websocket$`)
      middlewares: [only-websocket, epochgate]
      service: model
    questions:
      entryPoints: [questions]
      rule: Path(`/authz/forwarded`)
      service: epochgate
  middlewares:
    no-upgrade:
      headers: {customRequestHeaders: {Upgrade: ""}}
    only-websocket:
      headers: {customRequestHeaders: {Upgrade: websocket}}
    epochgate:
      # After a denial, the client gets the gate's answer.
      forwardAuth:
        address: http://127.0.0.1:8081/authz/forwarded
        # This must stay false. Otherwise a client could choose the target that the gate sees.
        trustForwardHeader: false
        # The gate's headers replace the client's own.
        authResponseHeadersRegex: ^X-Epochgate-
        maxResponseBodySize: 65536
        # Add these lines if the policy reads the model from the body. Traefik then refuses larger
        # bodies with status 401.
        # forwardBody: true
        # maxBodySize: 1048576
  services:
    model:
      loadBalancer:
        servers: [{url: "http://127.0.0.1:8000"}]
    epochgate:
      loadBalancer:
        servers: [{url: "http://127.0.0.1:17003"}]
        serversTransport: epochgate
  serversTransports:
    epochgate:
      forwardingTimeouts: {dialTimeout: 500ms, responseHeaderTimeout: 500ms}
