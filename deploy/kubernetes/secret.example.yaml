# Examples of the Secrets, which kustomization.yaml does not apply. Create your own, for example:
#   kubectl create secret generic epochgate-redis-services --from-file=chat.password
# Sidecars need the password of their service, authorities that of the writer and their own keys.
apiVersion: v1
kind: Secret
metadata: {name: epochgate-redis-services}
stringData: {chat.password: change-me}
---
apiVersion: v1
kind: Secret
metadata: {name: epochgate-redis-writer}
stringData: {writer: change-me-too}
---
apiVersion: v1
kind: Secret
metadata: {name: epochgate-beat-key}
stringData: {beat.json: "", log.json: ""}
---
# Optional, for policies with `audit.subject` or `audit.tenant`: the key with which all pods hash the
# names of callers. `openssl rand -hex 32` makes one. Without it, each pod uses a key of its own.
apiVersion: v1
kind: Secret
metadata: {name: epochgate-digest-key}
stringData: {digest-key: ""}
---
# Optional, for policies with `parent`. Use the same key in all pods that call each other.
apiVersion: v1
kind: Secret
metadata: {name: epochgate-parent}
stringData: {key: ""}
