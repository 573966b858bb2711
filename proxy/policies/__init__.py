"""Enforces NetworkPolicies for this node's pods.

Read :mod:`.selection` first, which decides what each pod allows, without I/O. :mod:`.enforcer` feeds it, and gives its
decisions to one of the :mod:`.backends`, iptables or nftables. Until the first policy exists, only :mod:`.activation`
and the :mod:`.gate` at which new pods wait are at work.

Every pod has a /32 address, so the node forwards all its traffic, even to neighbours, and one chain sees it: after
Service DNAT and before SNAT. Traffic between a node and its own pods is not forwarded and so is not filtered, as
upstream requires. The exception is the node's DNS server, which is a pod upstream (:mod:`.dns`).

IPVS does not forward. It receives a packet and sends it on, as if it were the node's own. So received packets get a
mark, and one that leaves with that mark passes the same chain.

Policies apply to connections, not packets. The first allowed packet marks its connection with a hash of the ruleset;
later packets pass by that mark, and replies always pass. When the rules change so does the mark, so every connection
is evaluated again and those now forbidden are dropped.
"""
