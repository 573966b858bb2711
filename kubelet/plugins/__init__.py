"""Programs that others ship for a node, such as drivers of volumes and of devices, found by their sockets.

:mod:`.manager` waits for them and hands each to who knows its kind: :mod:`kubelet.csi` or :mod:`kubelet.dra`. :mod:`.client` is the way to
talk to them, loaded with the first.
"""
