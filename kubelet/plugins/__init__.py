"""Registration of node plugins, such as CSI and DRA drivers. Upstream: ``pkg/kubelet/pluginmanager``.

:mod:`.manager` watches for their sockets and passes each plugin to the handler of its type, in
:mod:`kubelet.volumes.csi` or :mod:`kubelet.cm.dra`. :mod:`.client` is the gRPC client, imported for the first plugin.
"""
