"""Attaches CSI volumes to the nodes whose pods use them, and detaches unused ones. Upstream:
``pkg/controller/volume/attachdetach``.

:mod:`.plan` decides and :mod:`.controller` writes. The CSI driver does the attaching: it watches the VolumeAttachments
created and deleted here.
"""
