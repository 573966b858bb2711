"""Node-pressure eviction and critical-pod preemption. Upstream: ``pkg/kubelet/eviction``.

The policy is pure: :mod:`kubelet.thresholds` detects pressure, :mod:`.ranking` orders the pods, :mod:`.limits`
checks ephemeral storage limits, and :mod:`.preemption` picks victims for a critical pod. :mod:`util.host.du`
measures disk usage, and :mod:`.manager` runs the loop.
"""
