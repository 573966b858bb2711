"""The exec, attach and port-forward protocols, over SPDY or WebSocket.

Upstream: ``k8s.io/kubelet/pkg/cri/streaming``.
"""
