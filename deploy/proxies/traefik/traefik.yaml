# Traefik asks the gate with forwardAuth before it forwards a request. This is the static
# configuration; dynamic.yaml has the routers and the middleware.
#
#     traefik --configFile=traefik.yaml
#
# Clients connect to port 8080, and the service listens on 127.0.0.1:8000.
global:
  checkNewVersion: false
  sendAnonymousUsage: false
entryPoints:
  # Traefik removes the X-Forwarded-* headers of clients, unless you set forwardedHeaders here.
  clients:
    address: "0.0.0.0:8080"
  # forwardAuth waits 30 seconds for an answer, and has no setting to change that. So Traefik sends
  # each question to this entry point, whose router passes it on to the gate with a short timeout.
  questions:
    address: "127.0.0.1:8081"
    forwardedHeaders: {trustedIPs: [127.0.0.1/32]}
providers:
  file: {filename: dynamic.yaml}
