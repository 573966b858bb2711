"""Drives the container runtime through CRI to make a pod match its spec. Upstream: ``pkg/kubelet/kuberuntime``.

Read :mod:`.actions` first (the decision, a pure function), then :mod:`.manager` (upstream's ``SyncPod``).
"""
