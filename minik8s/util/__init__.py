"""General code that knows nothing of Kubernetes or of the network's protocols. Upstream: ``k8s.io/utils``."""
