"""Pulls, stores and unpacks OCI images for the native runtime, as Docker and containerd do for themselves.

Read :mod:`.registry` (the registry client), :mod:`.store` (keeps images on disk, shared by all nodes of the machine)
and :mod:`.unpack` (extracts a layer into a directory for overlayfs). :mod:`.mirrors` chooses the server, and
:mod:`.migrations` converts what earlier releases have stored.
"""
