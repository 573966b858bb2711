"""What a node does when it runs short: which pod has to go, and what is said of it (upstream's ``pkg/kubelet/eviction``).

Pure: :mod:`.thresholds` says when a node is under pressure, :mod:`.ranking` who goes first, :mod:`.limits` who uses more disk than it may,
:mod:`.preemption` who makes room for a critical pod.
:mod:`.disk` measures, :mod:`.manager` looks now and then and acts.
"""
