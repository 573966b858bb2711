"""The network of a cluster on one host: bridge, node namespaces, packet filter, ports and rootless mode.

Start at :mod:`.network`.
"""
