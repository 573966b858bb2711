"""Turns arguments and files into API objects, and writes them. Upstream: ``k8s.io/cli-runtime/pkg/resource``."""
