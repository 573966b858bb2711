"""Devices of a pod's claims on this node: dynamic resource allocation, as the kubelet sees it. :mod:`.manager` is the way in.

The scheduler has said which devices a claim has. Their driver, known by its socket (:mod:`.drivers`), prepares them before the pod starts
and takes them back after it; :mod:`.claims` sees to that, and keeps on disk what is prepared (:mod:`.checkpoint`). A driver answers with
names of CDI, which the runtime makes devices, mounts and variables of (:mod:`kubelet.cri.cdi`).
"""
