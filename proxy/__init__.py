"""The node's service proxy: routes Service addresses and ports to their endpoints. Upstream: ``pkg/proxy``
(kube-proxy).

Read :mod:`.service` and :mod:`.endpoint` (Service ports and their endpoints), :mod:`.tracker` (change tracking) and
:mod:`.rules` (the iptables rules of one port): these do no I/O.

Each mode is a folder with a ``mode`` and a ``proxier``. :mod:`.iptables`, :mod:`.nftables` and :mod:`.ipvs` forward in
the kernel: :mod:`.modes` chooses among them, and :mod:`.syncer` has the loop that they share. Without a packet filter,
:mod:`.userspace` relays connections itself.

:mod:`.policies` enforces NetworkPolicies, :mod:`.dns` serves the cluster's names, and :mod:`.published` brings ports to
the machine.
"""
