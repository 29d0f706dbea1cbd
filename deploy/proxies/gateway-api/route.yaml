# A gateway asks the gates of ../gate.yaml before it forwards a request to the Service `chat`.
#
#     kubectl apply -f route.yaml
#
# The filter ExternalAuth is in the experimental channel of Gateway API 1.4 and newer, and your gateway
# must support it. The filter has no fail-open switch and no timeout; the gateway chooses the timeout.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: chat, namespace: models}
spec:
  parentRefs:
    - {name: gateway, namespace: gateway}
  hostnames: [chat.example.com]
  rules:
    # Each rule that leads to the Service needs the filter. Use no URLRewrite, so that the service gets
    # exactly the target about which the gate has decided.
    - filters:
        # The gate tells the gateway to remove the client's own x-epochgate-* headers. The gateway
        # sets X-Forwarded-For and X-Forwarded-Proto itself.
        - type: RequestHeaderModifier
          requestHeaderModifier:
            remove: [x-forwarded-host, x-forwarded-method, x-forwarded-port, x-forwarded-prefix, x-forwarded-uri]
        - type: ExternalAuth
          externalAuth:
            protocol: GRPC
            backendRef: {name: epochgate-chat, namespace: epochgate-system, port: 17002}
            # Without allowedHeaders, the gateway sends all headers to the gate.
            grpc: {}
            # Add this line if the policy reads the model from the body. 65535 is the largest value.
            # forwardBody: {maxSize: 65535}
      # This turns off the gateway's time limit for requests, which would cut streams.
      timeouts: {request: 0s}
      backendRefs:
        - {name: chat, port: 8000}
---
# Permits routes of the namespace `models` to name the Service of the gates.
apiVersion: gateway.networking.k8s.io/v1beta1
kind: ReferenceGrant
metadata: {name: epochgate-chat, namespace: epochgate-system}
spec:
  from:
    - {group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: models}
  to:
    - {group: "", kind: Service, name: epochgate-chat}
---
# Only the gateway asks the gate, so clients must not reach the service in any other way.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: chat, namespace: models}
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: chat}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 8000, protocol: TCP}]
      from:
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: gateway}
