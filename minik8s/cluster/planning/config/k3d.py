"""Translates k3d's configuration (``kind: Simple``) to :mod:`.schema`: servers, agents, ports, labels and the API port.

Source: k3d's ``pkg/config/v1alpha5``.
"""

import re
from collections.abc import Iterable
from typing import Any

from minik8s.cluster import ClusterError

_Node = dict[str, Any]
_PORT = re.compile(r"(?:(?P<address>[\d.]+):)?(?P<host>\d+(?:-\d+)?):(?P<node>\d+(?:-\d+)?)(?:/(?P<protocol>tcp|udp))?")
_FILTER = re.compile(
    r"(?P<group>server|agent|loadbalancer|all)s?(?::(?P<subset>\*|\d*-\d*|\d+(?:,\d+)*,?))?(?::(?:proxy|direct))?"
)
_MAX_NODES = 100
_HIGHEST_PORT = 65535
#: Each published port takes a socket of one process. This covers all NodePorts.
_MAX_PORTS = 3000
_KNOWN = {"apiVersion", "kind", "metadata", "name", "servers", "agents", "ports", "kubeAPI", "options"}


def is_k3d_config(document: dict[str, Any]) -> bool:
    return str(document.get("apiVersion", "")).startswith("k3d.io/")


def translated(document: dict[str, Any], file: str) -> tuple[dict[str, Any], list[str]]:
    """Translate a parsed k3d configuration to our schema. Return the result, and a message for each field that was
    ignored.
    """
    try:
        return _translated(document)
    except (AttributeError, TypeError, LookupError, ValueError) as error:
        raise ClusterError(f"{file} is not a valid k3d configuration: {error}") from None


def _translated(document: dict[str, Any]) -> tuple[dict[str, Any], list[str]]:
    name = (document.get("metadata") or {}).get("name") or document.get("name") or ""
    servers = _integer(document.get("servers", 1), "servers", 1, _MAX_NODES)
    agents = _integer(document.get("agents", 0), "agents", 0, _MAX_NODES - servers)
    nodes = _new_nodes(name, "server", servers) + _new_nodes(name, "agent", agents)

    notes = []
    for port in document.get("ports") or []:
        notes += _publish(port, nodes, servers)
    for label in _k3s_options(document).get("nodeLabels") or []:
        notes += _label(label, nodes, servers)

    api = document.get("kubeAPI") or {}
    api_port = _integer(api.get("hostPort") or 0, "kubeAPI.hostPort", 0, _HIGHEST_PORT)
    config: dict[str, Any] = {"name": name, "nodes": nodes, "networking": {"apiServerPort": api_port}}
    service_ranges = [_service_range(entry) for entry in _k3s_options(document).get("extraArgs") or []]
    if any(service_ranges):
        config["networking"]["serviceSubnet"] = list(filter(None, service_ranges))[-1]
    if api.get("host"):
        config["listen"] = [api["host"]]
    return config, notes + _nested_field_notes(document) + _ignored_field_notes(document)


def _new_nodes(cluster: str, role: str, count: int) -> list[_Node]:
    prefix = f"k3d-{cluster or 'default'}-{role}"
    return [{"name": f"{prefix}-{number}", "labels": {}, "extraPortMappings": []} for number in range(count)]


def _k3s_options(document: dict[str, Any]) -> dict[str, Any]:
    return (document.get("options") or {}).get("k3s") or {}


def _service_range(entry: Any) -> str:
    """Return the value of an entry of ``extraArgs`` if it is k3s's ``--service-cidr``."""
    argument = entry.get("arg") if isinstance(entry, dict) else entry
    flag, _, value = str(argument).partition("=")
    return value if flag == "--service-cidr" else ""


def _label(entry: dict[str, Any], nodes: list[_Node], servers: int) -> list[str]:
    """Add an entry of ``nodeLabels`` to the nodes that it selects. Return a note if there are none."""
    key, _, value = entry["label"].partition("=")
    selected = _filter_nodes(nodes, servers, entry.get("nodeFilters") or ["all"])
    for node in selected:
        node["labels"][key] = value
    return [] if selected else [f"node label {entry['label']} has no effect: its filters select no node"]


def _ignored_field_notes(document: dict[str, Any]) -> list[str]:
    options = document.get("options") or {}
    ignored = sorted(document.keys() - _KNOWN)
    ignored += [f"options.{key}" for key in sorted(options.keys() - {"k3s"})]
    k3s = _k3s_options(document)
    arguments = k3s.get("extraArgs") or []
    has_service_range = any(map(_service_range, arguments))
    read = {"nodeLabels", "extraArgs"} if has_service_range else {"nodeLabels"}
    ignored += [f"options.k3s.{key}" for key in sorted(k3s.keys() - read)]
    if has_service_range:
        others = [number for number, entry in enumerate(arguments) if not _service_range(entry)]
        ignored += [f"options.k3s.extraArgs[{number}]" for number in others]
    return [f"{field} has no effect: it applies only to k3d's containers or to k3s" for field in ignored]


def _nested_field_notes(document: dict[str, Any]) -> list[str]:
    """Return a note for each unknown field in the sections that we translate, such as a misspelt ``nodeFilters``."""
    sections = (
        ("metadata", [document.get("metadata") or {}], ["name"]),
        ("kubeAPI", [document.get("kubeAPI") or {}], ["host", "hostPort"]),
        ("ports[]", document.get("ports") or [], ["port", "nodeFilters"]),
        ("options.k3s.nodeLabels[]", _k3s_options(document).get("nodeLabels") or [], ["label", "nodeFilters"]),
    )
    notes = []
    for path, entries, known in sections:
        unknown = set().union(*entries).difference(known)
        for field in sorted(unknown):
            notes.append(f"{path}.{field} has no effect: the fields that are read are {', '.join(known)}")
    return notes


def _integer(value: Any, field: str, minimum: int, maximum: int) -> int:
    """Return a field's whole number, which may be written as a string. Raises ValueError, naming the field."""
    if not re.fullmatch(r"\d{1,9}", str(value)) or not minimum <= int(value) <= maximum:
        raise ValueError(f"{field} must be a whole number from {minimum} to {maximum}, not {value!r}")
    return int(value)


def _publish(port: dict[str, Any], nodes: list[_Node], servers: int) -> list[str]:
    """Add an entry of ``ports`` to the first node that it selects. Return a note if k3d would use others too."""
    text = port["port"]
    filters = [str(node_filter) for node_filter in port.get("nodeFilters") or []]
    selected = _filter_nodes(nodes, servers, filters) if filters else nodes[:1]
    if not selected:
        raise ValueError(f"port {text}: the node filters {', '.join(filters)} select no node")
    if len(selected) > 1 and any(node_filter.endswith(":direct") for node_filter in filters):
        raise ValueError(f"port {text}: a direct mapping takes one node, and its filters select {len(selected)}")
    selected[0]["extraPortMappings"] += _mappings(text)
    if len(selected) == 1:
        return []
    return [f"port {text} goes to {selected[0]['name']} alone: there is no load balancer in front of the nodes"]


def _mappings(text: Any) -> list[dict[str, Any]]:
    """Translate ``[ADDRESS:]HOST:NODE[/PROTOCOL]``, where both ports may be ranges of equal length."""
    match = _PORT.fullmatch(str(text))
    if match is None:
        raise ValueError(f"port {text!r} is not like 8080:80 or 30000-30010:30000-30010")
    hosts = _port_range(match["host"], text)
    targets = _port_range(match["node"], text)
    if len(hosts) != len(targets):
        raise ValueError(f"port {text}: the ranges have {len(hosts)} and {len(targets)} ports")
    if len(hosts) > _MAX_PORTS:
        raise ValueError(f"port {text}: a range has at most {_MAX_PORTS} ports")
    shared = {"protocol": match["protocol"] or "TCP", "listenAddress": match["address"] or ""}
    return [{"hostPort": host, "containerPort": node, **shared} for host, node in zip(hosts, targets, strict=True)]


def _port_range(ports: str, text: str) -> range:
    first, _, last = ports.partition("-")
    start = _integer(first, f"each port of {text}", 1, _HIGHEST_PORT)
    end = _integer(last or first, f"the end of a range in {text}", start, _HIGHEST_PORT)
    return range(start, end + 1)


def _filter_nodes(nodes: list[_Node], servers: int, filters: list[Any]) -> list[_Node]:
    """Return the nodes that k3d node filters select, such as ``server:0``, ``agent:0-1:proxy`` or ``agent:*``.

    The first ``servers`` items of ``nodes`` are the servers. ``loadbalancer`` selects the first node, since minik8s
    has no load balancer container.
    """
    groups = {"server": nodes[:servers], "agent": nodes[servers:], "loadbalancer": nodes[:1], "all": nodes}
    selected: dict[str, _Node] = {}
    for text in filters:
        match = _FILTER.fullmatch(str(text))
        if match is None or (match["group"] in ("server", "agent") and not match["subset"]):
            raise ValueError(f"node filter {text!r} is not like server:0, agent:0-1, agent:* or loadbalancer")
        group = groups[match["group"]]
        for index in _indexes(match["subset"] or "*", len(group)):
            if index >= len(group):
                raise ValueError(f"node filter {text!r}: there is no {match['group']} {index}")
            selected[group[index]["name"]] = group[index]
    return list(selected.values())


def _indexes(subset: str, count: int) -> Iterable[int]:
    """Return the indexes that ``*``, ``0,2`` or ``1-3`` selects in a group of ``count``. A range may omit its ends."""
    if subset == "*":
        return range(count)
    if "-" not in subset:
        return [int(number) for number in subset.split(",") if number]
    first, _, last = subset.partition("-")
    return range(int(first or 0), int(last) + 1 if last else count)
