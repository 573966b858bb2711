"""The runtime adapter for a CRI v1 server on a unix socket: containerd or CRI-O.

Most of it converts dataclasses to protobuf messages (:mod:`.messages`). In addition:

- several nodes may share one runtime, so each labels its objects and ignores the rest;
- exec and attach go through the runtime's streaming server (:mod:`.streaming`);
- the kubelet provides the pod network, unless the node is the host and its runtime has its own CNI networks
  (:mod:`.network`).

Upstream: ``k8s.io/cri-client``.
"""
