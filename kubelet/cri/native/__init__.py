"""The embedded container runtime, built on Linux namespaces, cgroups and overlayfs, without an engine or a daemon.

Its process tree::

    kubelet               runtime.py serves the CRI calls; all state is also on disk (records.py)
    └─ spawner            one small preloaded process per kubelet; forks the two below in a millisecond
       ├─ pause           one per sandbox: sleeps, holding the pod's net, ipc and uts namespaces and /dev/shm
       └─ monitor (shim)  one per container: holds its stdio, writes its log, reaps it, records its exit code
          └─ container    pid 1 of its own pid and mount namespaces, with a private overlay as its root

Nothing is mounted in the host's mount namespace, and no namespace is pinned by a bind mount. So a crash leaves
behind only processes that are listed in the on-disk records, and cgroups and network links whose names identify the
node. Pause processes and monitors outlive the kubelet; a new kubelet finds them through the records and the
monitors' sockets.

Read :mod:`.runtime`, then ``cri/shim`` (the code of the spawner, pause and monitor processes), :mod:`.records`,
:mod:`.cgroups`, :mod:`.limitview`, :mod:`.imagestore`, :mod:`.purge`.
"""
