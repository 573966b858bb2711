"""The kubelet's side of dynamic resource allocation (DRA); start at :mod:`.manager`. Upstream: ``pkg/kubelet/cm/dra``.

The scheduler allocates devices to a claim. Their driver (:mod:`.drivers`) prepares them before the pod starts and
unprepares them after it ends; :mod:`.claiminfo` coordinates that and persists it (:mod:`.checkpoint`). Drivers return
CDI device names, which the runtime turns into device nodes, mounts and variables (:mod:`kubelet.cri.cdi`).
"""
