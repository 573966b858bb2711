"""The IPVS mode, which upstream has deprecated. Upstream: ``pkg/proxy/ipvs``.

Each address and port of a Service is a virtual server (:mod:`.servers`), which ``ipvsadm`` writes (:mod:`.program`).
IPVS sees only packets that the node takes for its own, so the addresses are bound to a dummy link (:mod:`.link`).
IPVS neither masquerades nor filters: a small nftables table does (:mod:`.table`). :mod:`.proxier` joins them.
"""

#: The name of the nftables table. It is written first, so a node without it has nothing to clean up.
TABLE = "kube-proxy-ipvs"
