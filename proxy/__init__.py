"""The node's service proxy: routes Service addresses and ports to their endpoints. Upstream: ``pkg/proxy``
(kube-proxy).

Read :mod:`proxy.service` and :mod:`proxy.endpoint` (Service ports and their endpoints), :mod:`proxy.tracker` (change
tracking) and :mod:`proxy.rules` (the iptables rules of one port): these do no I/O. :mod:`proxy.iptables.commands` runs the
iptables commands and :mod:`proxy.syncer` decides when. :mod:`proxy.nftables` and :mod:`proxy.ipvs` are the other
modes that :mod:`proxy.modes` can create. Without a packet filter, :mod:`proxy.userspace.proxier` relays connections itself.
:mod:`proxy.policies` enforces NetworkPolicies.
"""
