"""Pod and container helpers for the rest of the kubelet: spec accessors, labels, environment, DNS and resources.

Upstream: ``pkg/kubelet/container``.
"""
