"""The nftables proxy mode, in which a Service lookup is one map lookup. Upstream: ``pkg/proxy/nftables``.

Read :mod:`.names`, :mod:`.part` (one Service port's chains and map elements) and :mod:`.table` (the steps of a
change). Rules are in the notation of ``nft``, but no program is needed: :mod:`.kernel` sends them over netlink, and
:mod:`.proxier` keeps the table in sync.

The layout matches upstream's, so ``nft list table ip kube-proxy`` looks familiar. ``service-ips`` maps to a Service
port's chain, which DNATs to a random endpoint; ``no-endpoint-services`` rejects traffic to Services without
endpoints. Packets marked 0x4000 are masqueraded in ``masquerading``, so that replies return through this node.
"""
