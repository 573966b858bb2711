"""Translates k3d's configuration (``kind: Simple``) to :mod:`.schema`: servers, agents, ports, labels and the API port.

Source: k3d's ``pkg/config/v1alpha5``.
"""

import os
import re
from collections.abc import Iterable
from typing import Any

from minik8s.cluster import ClusterError
from minik8s.cluster.planning.config import kindfields
from minik8s.cluster.unsupported import Unapplied

type _Node = dict[str, Any]
_PORT = re.compile(r"(?:(?P<address>[\d.]+):)?(?P<host>\d+(?:-\d+)?):(?P<node>\d+(?:-\d+)?)(?:/(?P<protocol>tcp|udp))?")
_FILTER = re.compile(
    r"(?P<group>server|agent|loadbalancer|all)s?(?::(?P<subset>\*|\d*-\d*|\d+(?:,\d+)*,?))?(?::(?:proxy|direct))?"
)
_LOOPBACK_API = ("hostIP", "127.0.0.1")
#: The API server's certificate always has these.
_LOOPBACK_NAMES = ("localhost", "127.0.0.1", "::1")
_VARIABLE = re.compile(rb"\$\{(\w+)\}|\$(\w+)")
_IMAGE_VERSION = re.compile(r":v?(1\.\d+(?:\.\d+)?)")
_MAX_NODES = 100
_HIGHEST_PORT = 65535
#: Each published port takes a socket of one process. This covers all NodePorts.
_MAX_PORTS = 3000
_NODE_PORTS = range(30000, 32768)
_KNOWN = {"apiVersion", "kind", "metadata", "name", "servers", "agents", "ports", "kubeAPI", "options", "image"}
#: Fields that say only how k3d itself runs its containers.
_INSTALLATION = ("network", "subnet", "token", "options.k3d", "options.kubeconfig", "options.runtime.labels")
#: What takes the place of each field of ``registries``.
_REGISTRY_REMEDIES = {
    "create": "leave it out, and give mk8s up the flag --registry, and --registry-port for its port",
    "use": "write a cluster file of minik8s, and list a registry on this machine's localhost under registries:",
    "config": "write a cluster file of minik8s, with a hosts.toml as in docs/user/images.md",
}
#: The add-on that stands for each part of k3s.
_ADDONS = {
    "coredns": "dns", "local-storage": "storage", "metrics-server": "metrics", "servicelb": "loadBalancer",
    "traefik": "ingress",
}  # fmt: skip


def is_k3d_config(document: dict[str, Any]) -> bool:
    return str(document.get("apiVersion", "")).startswith("k3d.io/")


def expand_variables(text: bytes) -> bytes:
    """Replace ``$NAME`` and ``${NAME}`` in a file's text, as k3d does before it parses it. An unset one is empty."""
    return _VARIABLE.sub(lambda match: os.environb.get(match[1] or match[2], b""), text)


def translated(document: dict[str, Any], file: str, kubernetes_version: str) -> tuple[dict[str, Any], list[str]]:
    """Translate a parsed k3d configuration to our schema. Return the result, and a message for each field that was
    ignored. ``kubernetes_version`` is the user's choice, if any, which takes the place of the file's image.
    """
    try:
        config, notes = _translated(document)
        return config, notes + _image_notes(str(document.get("image") or ""), kubernetes_version)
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
    for entry in _k3s_options(document).get("extraArgs") or []:
        notes += _apply_argument(str(entry.get("arg") if isinstance(entry, dict) else entry), config)
    if api.get("host"):
        config["listen"] = [api["host"]]
    return config, notes + _nested_field_notes(document) + _unread_field_notes(document)


def _new_nodes(cluster: str, role: str, count: int) -> list[_Node]:
    prefix = f"k3d-{cluster or 'default'}-{role}"
    return [{"name": f"{prefix}-{number}", "labels": {}, "extraPortMappings": []} for number in range(count)]


def _k3s_options(document: dict[str, Any]) -> dict[str, Any]:
    return (document.get("options") or {}).get("k3s") or {}


def _apply_argument(argument: str, config: dict[str, Any]) -> list[str]:
    """Add an argument of k3s to ``config``. Return a note if it has no counterpart."""
    flag, _, value = argument.partition("=")
    parts = value.split(",")
    if flag == "--service-cidr":
        config["networking"]["serviceSubnet"] = value
        return []
    if flag == "--disable":
        config.setdefault("addons", {}).update({_ADDONS[part]: False for part in parts if part in _ADDONS})
        refused = [part for part in parts if part not in _ADDONS]
        remedy = f"leave it out; only {', '.join(_ADDONS)} can be disabled"
    elif flag == "--tls-san":
        # k3s only adds the name to its certificate. Here it would open the API server to the network as well.
        refused = [part for part in parts if part not in _LOOPBACK_NAMES]
        remedy = "leave it out; to be reached at that name, give it to mk8s up --listen"
    else:
        return [Unapplied(f"options.k3s.extraArgs: {flag} cannot be applied: leave it out")]
    return [Unapplied(f"options.k3s.extraArgs: {flag}={part} cannot be applied: {remedy}") for part in refused]


def _image_notes(image: str, kubernetes_version: str) -> list[str]:
    if not image:
        return []
    if kubernetes_version:
        return [f"image has no effect: the control plane is upstream's {kubernetes_version}"]
    tag = _IMAGE_VERSION.search(image)
    flag = f"--kubernetes-version {tag[1] if tag else 'VERSION'}"
    return [Unapplied(f"image cannot be applied: nodes are not containers; leave it out, or give mk8s up {flag}")]


def _label(entry: dict[str, Any], nodes: list[_Node], servers: int) -> list[str]:
    """Add an entry of ``nodeLabels`` to the nodes that it selects. Return a note if there are none."""
    key, _, value = entry["label"].partition("=")
    selected = _filter_nodes(nodes, servers, entry.get("nodeFilters") or ["all"])
    for node in selected:
        node["labels"][key] = value
    return [] if selected else [f"node label {entry['label']} has no effect: its filters select no node"]


def _unread_field_notes(document: dict[str, Any]) -> list[str]:
    unread = {key: value for key, value in document.items() if key not in _KNOWN}
    k3s = {key: value for key, value in _k3s_options(document).items() if key not in ("nodeLabels", "extraArgs")}
    unread["options"] = (document.get("options") or {}) | {"k3s": k3s}
    notes = []
    for path, value in kindfields.leaves(unread):
        name = ".".join(path)
        if any(f"{name}.".startswith(f"{field}.") for field in _INSTALLATION):
            notes.append(f"{name} has no effect: it applies only to k3d's containers")
        elif value and path[0] == "registries" and path[1:] and path[1] in _REGISTRY_REMEDIES:
            notes.append(Unapplied(f"registries.{path[1]} cannot be applied: {_REGISTRY_REMEDIES[path[1]]}"))
        elif value:
            notes.append(Unapplied(f"{name} cannot be applied: leave it out, or write a cluster file of minik8s"))
    return list(dict.fromkeys(notes))


def _nested_field_notes(document: dict[str, Any]) -> list[str]:
    """Return a note for each unknown field in the sections that we translate, such as a misspelt ``nodeFilters``."""
    api = {key: value for key, value in (document.get("kubeAPI") or {}).items() if (key, value) != _LOOPBACK_API}
    sections = (
        ("metadata", [document.get("metadata") or {}], ["name"]),
        ("kubeAPI", [api], ["host", "hostPort"]),
        ("ports[]", document.get("ports") or [], ["port", "nodeFilters"]),
        ("options.k3s.nodeLabels[]", _k3s_options(document).get("nodeLabels") or [], ["label", "nodeFilters"]),
    )
    notes: list[str] = []
    for path, entries, known in sections:
        unknown = set().union(*entries).difference(known)
        for field in sorted(unknown):
            notes.append(Unapplied(f"{path}.{field} cannot be applied: the fields here are {', '.join(known)}"))
    return notes


def _integer(value: Any, field: str, minimum: int, maximum: int) -> int:
    """Return a field's whole number, which may be written as a string. Raises ValueError, naming the field."""
    if not re.fullmatch(r"\d{1,9}", str(value)) or not minimum <= int(value) <= maximum:
        raise ValueError(f"{field} must be a whole number from {minimum} to {maximum}, not {value!r}")
    return int(value)


def _publish(port: dict[str, Any], nodes: list[_Node], servers: int) -> list[str]:
    """Add an entry of ``ports`` to the nodes that it selects. Return a note if k3d's load balancer would do more."""
    text = port["port"]
    filters = [str(node_filter) for node_filter in port.get("nodeFilters") or []]
    selected = _filter_nodes(nodes, servers, filters)
    if not filters or any(node_filter.startswith("loadbalancer") for node_filter in filters):
        selected = nodes
    elif not selected:
        raise ValueError(f"port {text}: the node filters {', '.join(filters)} select no node")
    elif len(selected) > 1 and any(node_filter.endswith(":direct") for node_filter in filters):
        raise ValueError(f"port {text}: a direct mapping takes one node, and its filters select {len(selected)}")
    mappings = _mappings(text)
    # A datagram gets no refusal after which to try the next node, and the relay has its targets in one argument.
    is_balanced = mappings[0]["protocol"] != "udp" and len(mappings) * len(selected) <= _MAX_PORTS
    for node in selected if is_balanced else selected[:1]:
        node["extraPortMappings"] += mappings
    if is_balanced or len(selected) == 1 or all(mapping["containerPort"] in _NODE_PORTS for mapping in mappings):
        return []
    limit = f"only TCP is balanced, with at most {_MAX_PORTS} ports on all nodes together"
    remedy = "name one node, such as server:0, or map NodePorts"
    return [Unapplied(f"port {text} would go to {selected[0]['name']} alone, as {limit}: {remedy}")]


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

    The first ``servers`` items of ``nodes`` are the servers. ``loadbalancer`` is no node.
    """
    groups = {"server": nodes[:servers], "agent": nodes[servers:], "all": nodes}
    selected: dict[str, _Node] = {}
    for text in filters:
        match = _FILTER.fullmatch(str(text))
        if match is None or (match["group"] in ("server", "agent") and not match["subset"]):
            raise ValueError(f"node filter {text!r} is not like server:0, agent:0-1, agent:* or loadbalancer")
        if match["group"] == "loadbalancer":
            continue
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
