"""Clusters of several machines: who may join, how a machine joins, and how their pods reach each other.

Read in this order:

- :mod:`.tokens`: what the first machine hands out, and what it opens
- :mod:`.discovery`: how a machine finds the cluster, and nobody else in its place
- :mod:`.csr`: certificates by request, for a machine that has no authority's key
- :mod:`.joined`: what runs on a machine that has joined
- :mod:`.joining`: ``mk8s join``, and leaving again
- :mod:`.routing`: routes between machines, and whom their packet filters let through; :mod:`.tunnels`: where a router is between them
- :mod:`.wireguard`: the same encrypted, and from behind address translation
- :mod:`.approver`: which certificates a joined machine gets
- :mod:`.agent`: the process that keeps all this as it should be, on every machine
"""
