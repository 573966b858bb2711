"""The runtime adapter for a Docker engine, in the manner of cri-dockerd.

A sandbox is a pause container (``--network none --ipc shareable``) that is attached to the node's pod network like a
native one; the pod's containers share its network and IPC namespaces. All objects carry cri-dockerd's labels and the
node's own, so several nodes can share one engine.

Calls use the ``docker`` package in threads (:mod:`.engine`). Long-lived streams (logs, events, exec, attach) and
inspections of containers run on the event loop (:mod:`.streams`), so that they need no thread. Read
:mod:`.runtime` first, then its parts: :mod:`.sandboxes`, :mod:`.containers` and :mod:`.watcher`.

Podman serves the same API, except for what :mod:`.podman` does through its own.

``hostNetwork`` pods are in the node's network namespace (:mod:`.hostnetwork`). Cgroup parents are left to the
engine, except for pods with pod-level or process limits (:mod:`.podcgroups`).
"""
