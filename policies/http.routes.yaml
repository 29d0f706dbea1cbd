# yaml-language-server: $schema=schemas/routetable.v1alpha1.json
# If your service has a health endpoint, add it under `exempt`.
apiVersion: epochgate.io/v1alpha1
kind: RouteTable
metadata: {name: http}
spec:
  upstreams:
    service: "127.0.0.1:8000"
  routes:
    - {name: service, paths: [/, /**], upstream: service}
