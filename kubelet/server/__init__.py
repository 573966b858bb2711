"""The kubelet's HTTPS server on port 10250, which the API server calls. Upstream: ``pkg/kubelet/server``."""
