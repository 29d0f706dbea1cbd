# kubectl kustomize --load-restrictor LoadRestrictionsNone deploy/kubernetes/fence | kubectl apply -f -
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../config.yaml
  - ../peers.yaml
  - ../authority.yaml
  - ../deployment.yaml
  - ../service.yaml
  - ../networkpolicy.yaml
patches: [{path: chat.yaml}]
configMapGenerator:
  - name: epochgate-peer
    files: [../../redis/redis.conf, ../../redis/users.acl, ../../redis/render.sh]
  # The middleware and its configuration, which are mounted into the service.
  - name: epochgate-fence
    files:
      - ../../../sidecar/fence/__init__.py
      - ../../../sidecar/fence/asgi.py
      - ../../../sidecar/fence/check.py
      - ../../../sidecar/fence/guard.py
      - ../../../sidecar/fence/protocols.py
  - name: epochgate-fenced
    files: [fenced.py]
generatorOptions: {disableNameSuffixHash: true}
