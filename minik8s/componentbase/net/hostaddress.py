"""The address that stands for the developer's machine in a rootless cluster, whose pods have no route to it."""

#: Unassigned and never routed (RFC 6890). TCP to it leaves through the egress relay, like all traffic to the outside.
ROOTLESS_HOST_ADDRESS = "192.0.0.254"
