"""Pulls, stores and unpacks OCI images for the native runtime.

Read :mod:`.reference` (parses image names), :mod:`.registry` (the registry client), :mod:`.store` (keeps images on
disk, shared by all nodes of the machine), :mod:`.unpack` (extracts a layer into a directory for overlayfs) and
:mod:`.host` (builds an image from the programs installed on the machine).
"""
