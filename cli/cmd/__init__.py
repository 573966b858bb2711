"""The commands that kubectl also has, one module each. Upstream: ``k8s.io/kubectl/pkg/cmd``."""
