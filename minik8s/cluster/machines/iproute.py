"""Reads this host's IPv4 routes, as the objects that ``ip -json route`` prints."""

import json
from typing import Any

from minik8s.cluster.host.networking import network


def route_to(address: str) -> dict[str, Any]:
    """Return the route that a packet to ``address`` would take. Raises ClusterError if there is none."""
    [route] = json.loads(network.run(["ip", "-json", "-4", "route", "get", address]))
    return dict(route)


def routes_within(subnet: str, protocol: str) -> list[dict[str, Any]]:
    """Return the routes to ``subnet`` and its parts that are marked with the routing ``protocol``."""
    output = network.run(["ip", "-json", "-4", "route", "show", "root", subnet, "proto", protocol])
    routes = json.loads(output or "[]")
    return [route if "/" in route["dst"] else {**route, "dst": f"{route['dst']}/32"} for route in routes]
