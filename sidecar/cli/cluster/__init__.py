"""`epochgate cluster`: install the Helm chart in a Kubernetes cluster, and add namespaces."""
