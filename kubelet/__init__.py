"""The node agent: registers this machine as a Node and runs the pods bound to it. Upstream: ``pkg/kubelet``.

The life of a pod: :mod:`kubelet.pods.dispatcher` admits it and gives it a worker (:mod:`kubelet.pods.worker`). The
worker reads the runtime's state from the PLEG (:mod:`kubelet.pleg`), computes the next actions
(:mod:`kubelet.kuberuntime.actions`, a pure function), applies them (``sync_pod`` in
:mod:`kubelet.kuberuntime.manager`) and reports the result (:mod:`kubelet.status`). :mod:`kubelet.probes` and
:mod:`kubelet.volumes` support it. :mod:`kubelet.node` maintains the Node and its Lease, :mod:`kubelet.server` serves
logs, exec, attach, port-forward and stats, and :mod:`kubelet.component` builds all of these, some through
:mod:`kubelet.managers`. :mod:`kubelet.app` is the process around it.

Runtimes implement :mod:`kubelet.criapi`; the pod network is :mod:`kubelet.network`. All in-memory state can be
rebuilt: containers outlive the kubelet and are identified by their labels. :mod:`kubelet.migrations` recognizes those
of earlier releases.
"""
