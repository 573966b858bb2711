"""Binds PersistentVolumes to claims: :mod:`.plan` decides and :mod:`.controller` writes. Upstream:
``pkg/controller/volume/persistentvolume``.

A binding is two writes, ``claimRef`` in the volume and then ``volumeName`` in the claim. Users may write either at
any time, and a crash may come between them, so each sync checks both sides and takes one step. :mod:`.local`
provisions volumes as directories on nodes.
"""
