"""Deletes the conntrack entries of UDP flows to removed endpoints. Upstream: ``pkg/proxy/conntrack``.

The kernel keeps a flow's NAT decision while packets keep coming, so a client that sends DNS queries from one port
would reach a dead pod forever. TCP clients detect the failure themselves.
"""

from collections.abc import Iterable, Mapping

from minik8s.util.linux.conntrack import Conntrack, Flow

__all__ = ["Conntrack", "Flow", "stale"]


def stale(
    flows: Iterable[Flow],
    by_address: Mapping[tuple[str, int], set[tuple[str, int]]],
    by_node_port: Mapping[int, set[tuple[str, int]]],
) -> list[Flow]:
    """Return the flows to Services whose reply source is not a current endpoint.

    ``by_address`` maps a Service's (address, port) to its endpoints, and ``by_node_port`` does so for NodePorts.
    Flows that match neither are ignored.
    """
    stale_flows = []
    for flow in flows:
        endpoints = by_address.get((flow.destination, flow.port))
        if endpoints is None:
            endpoints = by_node_port.get(flow.port)
        if endpoints is not None and (flow.answered_from, flow.answered_port) not in endpoints:
            stale_flows.append(flow)
    return stale_flows
