"""The kubelet's side of the Container Storage Interface; start at :mod:`.plugin`. Upstream: ``pkg/volume/csi``.

A driver registers through :mod:`kubelet.plugins`, and :mod:`.drivers` records it in the CSINode. :mod:`.volumes`
stages and publishes volumes with the arguments that :mod:`.requests` derives from API objects. :mod:`.mountpoints`
defines the paths and the on-disk data that lets a restarted kubelet unmount. :mod:`.client` is the gRPC client,
imported when the first driver registers.
"""
