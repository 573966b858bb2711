"""Pod and container helpers that the rest of the kubelet builds on: spec accessors, labels, environment, DNS, resources.

Upstream: ``pkg/kubelet/container``.
"""
