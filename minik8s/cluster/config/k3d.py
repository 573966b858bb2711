"""Translates k3d's configuration (``kind: Simple``) to :mod:`.schema`: servers, agents, ports, labels and the API port.

Source: k3d's ``pkg/config/v1alpha5``.
"""

import re
from typing import Any

from minik8s.cluster import ClusterError

_PORT = re.compile(r"(?:(?P<address>[\d.]+):)?(?P<host>\d+):(?P<node>\d+)(?:/(?P<protocol>tcp|udp))?")
_FILTER = re.compile(r"(server|agent)s?:(\*|\d+(?:,\d+)*)")
_KNOWN = {"apiVersion", "kind", "metadata", "servers", "agents", "ports", "kubeAPI", "options"}


def is_k3d_config(found: dict[str, Any]) -> bool:
    return str(found.get("apiVersion", "")).startswith("k3d.io/")


def translated(found: dict[str, Any], file: str) -> tuple[dict[str, Any], list[str]]:
    """Translate a parsed k3d configuration to our schema. Return the result, and a message for each field that was
    ignored.
    """
    try:
        return _translated(found)
    except (AttributeError, TypeError, LookupError, ValueError) as error:
        raise ClusterError(f"{file} is not a valid k3d configuration: {error}") from None


def _translated(found: dict[str, Any]) -> tuple[dict[str, Any], list[str]]:
    name = (found.get("metadata") or {}).get("name") or found.get("name") or ""
    of = f"k3d-{name or 'default'}"
    servers, agents = int(found.get("servers", 1)), int(found.get("agents", 0))
    nodes: list[dict[str, Any]] = [
        {"name": f"{of}-{role}-{number}", "labels": {}, "extraPortMappings": []}
        for role, count in (("server", servers), ("agent", agents))
        for number in range(count)
    ]
    for port in found.get("ports") or []:
        for node in _filter_nodes(nodes, servers, port.get("nodeFilters")):
            node["extraPortMappings"].append(_mapping(port["port"]))
    options = found.get("options") or {}
    for label in (options.get("k3s") or {}).get("nodeLabels") or []:
        key, _, value = label["label"].partition("=")
        for node in _filter_nodes(nodes, servers, label.get("nodeFilters"), every=True):
            node["labels"][key] = value
    api = found.get("kubeAPI") or {}
    result: dict[str, Any] = {
        "name": name,
        "nodes": nodes,
        "networking": {"apiServerPort": int(api.get("hostPort", 0))},
    }
    if api.get("host"):
        result["listen"] = [api["host"]]
    others = sorted(found.keys() - _KNOWN - {"name"})
    others += [f"options.{key}" for key in sorted(options.keys() - {"k3s"})]
    others += [f"options.k3s.{key}" for key in sorted((options.get("k3s") or {}).keys() - {"nodeLabels"})]
    return result, [f"{key} has no effect: it applies only to k3d's containers or to k3s" for key in others]


def _mapping(text: Any) -> dict[str, Any]:
    match = _PORT.fullmatch(str(text))
    if match is None:
        raise ValueError(f"port {text!r} is not like 8080:80")
    mapping: dict[str, Any] = {"hostPort": int(match["host"]), "containerPort": int(match["node"])}
    mapping |= {"protocol": match["protocol"].upper()} if match["protocol"] else {}
    return mapping | ({"listenAddress": match["address"]} if match["address"] else {})


def _filter_nodes(
    nodes: list[dict[str, Any]], servers: int, filters: Any, *, every: bool = False
) -> list[dict[str, Any]]:
    """Return the nodes that k3d node filters, such as ``server:0`` or ``agent:*``, select.

    The first ``servers`` items of ``nodes`` are the servers. ``loadbalancer`` selects the first node, since minik8s
    has no load balancer container.
    """
    found: list[dict[str, Any]] = []
    for text in filters or []:
        match = _FILTER.fullmatch(str(text).removesuffix(":direct"))
        if match is None:
            if str(text).partition(":")[0] == "loadbalancer":
                found += nodes[:1]
                continue
            if text == "all":
                found += nodes
                continue
            raise ValueError(f"node filter {text!r} is not like server:0, agent:* or loadbalancer")
        group = nodes[:servers] if match[1] == "server" else nodes[servers:]
        found += group if match[2] == "*" else [group[int(number)] for number in match[2].split(",")]
    return found or (nodes if every else nodes[:1])
