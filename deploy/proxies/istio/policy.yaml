# Istio's sidecar in each pod of the service `chat` asks the gate before it forwards a request.
#
#     kubectl apply -f policy.yaml
#
# A pod without Istio's sidecar does not ask, and neither does a port that Istio does not intercept.
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
# With the annotation istio.io/dry-run, Istio would not enforce the policy.
metadata: {name: epochgate-chat, namespace: models}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: chat}
  action: CUSTOM
  provider: {name: epochgate-chat}
  # The empty rule matches all requests. Health checks belong under `exempt` in the route table.
  rules: [{}]
---
# The gate tells Istio to remove the client's own x-epochgate-* headers. This filter removes the
# headers with which a client could make the service believe in another host or target.
# X-Forwarded-For and X-Forwarded-Proto stay, because Istio's ingress gateway sets them.
apiVersion: networking.istio.io/v1alpha3
kind: EnvoyFilter
metadata: {name: chat-forwarded-headers, namespace: models}
spec:
  workloadSelector:
    labels: {app.kubernetes.io/name: chat}
  configPatches:
    - applyTo: HTTP_FILTER
      match:
        context: SIDECAR_INBOUND
        listener:
          filterChain:
            filter: {name: envoy.filters.network.http_connection_manager}
      patch:
        operation: INSERT_FIRST
        value:
          name: envoy.filters.http.header_mutation
          typed_config:
            "@type": type.googleapis.com/envoy.extensions.filters.http.header_mutation.v3.HeaderMutation
            mutations:
              request_mutations:
                - remove: x-forwarded-host
                - remove: x-forwarded-method
                - remove: x-forwarded-port
                - remove: x-forwarded-prefix
                - remove: x-forwarded-uri
