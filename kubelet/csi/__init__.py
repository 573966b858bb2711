"""Storage drivers that others ship: the kubelet's half of the Container Storage Interface. :mod:`.plugin` is the way in.

A driver makes itself known (:mod:`kubelet.plugins`), and :mod:`.drivers` writes that into the node's CSINode. :mod:`.volumes` has it
mount volumes for pods,
with what :mod:`.requests` makes of the API's objects; :mod:`.mountpoints` says where, and what is kept on disk so that
a later kubelet can unmount. :mod:`.client` is the wire, loaded when the first driver comes.
"""
