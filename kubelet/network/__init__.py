"""The pod network of one node, in the kubelet's network namespace.

Each pod has a veth pair (``eth0`` inside, a port of the bridge ``cbr0`` outside) and one address from the node's
podCIDR. The address is a /32 routed through the bridge's address, so all pod traffic passes the node's IP layer,
even to neighbours and to itself. Services therefore work with or without ``br_netfilter``.

Read :mod:`.pods` (attaching sandboxes), :mod:`.ipam`, :mod:`.routes` (routes to other nodes, and masquerading),
:mod:`.hostports`, :mod:`util.linux.rtnetlink` and :mod:`.ipv6` (dual stack). :mod:`.cni` uses CNI plugins
instead.
"""
