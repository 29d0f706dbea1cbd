# Tells Istio where the gates of ../gate.yaml are.
#
#     istioctl install -f mesh.yaml
#
# If Istio is installed already, add the provider to `meshConfig` in your IstioOperator or in the Helm
# values of istiod instead, because this command replaces the other settings.
apiVersion: install.istio.io/v1alpha1
kind: IstioOperator
spec:
  meshConfig:
    extensionProviders:
      - name: epochgate-chat
        # Over gRPC, Istio sends all headers to the gate, and the gate's answer to the client.
        envoyExtAuthzGrpc:
          service: epochgate-chat.epochgate-system.svc.cluster.local
          port: 17002
          # This must stay false. Otherwise all requests pass while the gate is down or slow.
          failOpen: false
          # Istio's defaults are 600 seconds and status 403.
          timeout: 0.5s
          statusOnError: "503"
          # Add this line if the policy reads the model from the body. Istio then refuses larger bodies
          # with status 413, and holds back gRPC streams of clients.
          # includeRequestBodyInCheck: {maxRequestBytes: 1048576, allowPartialMessage: false, packAsBytes: true}
