"""Computes how stored objects must change when their cluster's directory, subnet or registry has changed."""

import contextlib
import os
import re
import sys
from base64 import b64decode, b64encode
from collections.abc import Mapping
from typing import Any, NamedTuple

import orjson

from minik8s.api import localvolumes
from minik8s.cluster import ClusterError
from minik8s.cluster.machines import controlplanes
from minik8s.cluster.operations.rewrites import userfiles
from minik8s.cluster.planning import flagfiles, machine
from minik8s.cluster.processes import control
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import REGISTRY, Spec
from minik8s.cluster.state.variants import Bridged
from minik8s.util.host import programs

_NODES = "/registry/minions/"
_VOLUMES = "/registry/persistentvolumes/"
#: Objects whose addresses are all the cluster's. In the others, only those in the status are.
_ADDRESS_LISTS = (_NODES, "/registry/endpointslices/", "/registry/services/endpoints/")
_ADDRESSES_IN_STATUS = (
    "/registry/pods/",
    "/registry/services/specs/",
    "/registry/ingress/",
    "/registry/gateway.networking.k8s.io/gateways/",
)
#: The parts of a Node's pod CIDRs that are the same in the whole cluster.
_POD_CIDR = re.compile(rb'"podCIDR":("\d+\.\d+\.)')
#: Likewise for a Node's own address, which is all that moves if the user chose the pod range.
_NODE_ADDRESS = re.compile(rb'"address":("\d+\.\d+\.)')
_POD_CIDR6 = re.compile(rb'("fd00:10:\d+:)')
#: KEP-1755's ConfigMap, which has the name that the registry had when the objects were stored.
_REGISTRY_HOSTING = "/registry/configmaps/kube-public/local-registry-hosting"
_ENCRYPTED = b"k8s:enc:"
_PROTOBUF = b"k8s\0"
_CORRUPT = (ValueError, LookupError, TypeError, AttributeError)


class Volume(NamedTuple):
    """A PersistentVolume. ``node`` is empty unless it is a directory that was provisioned on a node of this machine."""

    name: str
    node: str
    is_bound: bool


def changes(
    values: Mapping[str, bytes], spec: Spec, home: Home, former: str = "", *, keys_in: Home | None = None
) -> dict[str, bytes]:
    """Return the values, by key, that must change for the cluster ``spec`` in ``home``.

    ``former`` is the cluster's previous directory, if that is known. ``keys_in`` has its files, if not yet ``home``.
    """
    plain = decrypted(values, (_VOLUMES, *_ADDRESS_LISTS, *_ADDRESSES_IN_STATUS), spec, keys_in or home)
    prefixes = _new_prefixes(plain, spec) if isinstance(spec.network, Bridged) else {}
    changed = {}
    for key, value in plain.items():
        with contextlib.suppress(*_CORRUPT):
            is_volume = key.startswith(_VOLUMES)
            new = _moved_volume(value, spec, home, former) if is_volume else _renumbered(key, value, prefixes)
            if new != value:
                changed[key] = new
    changed |= _renamed_images({**values, **changed}, spec, keys_in or home)
    return changed | transform(values, changed, spec, keys_in or home)


def _renamed_images(values: Mapping[str, bytes], spec: Spec, home: Home) -> dict[str, bytes]:
    """Return the objects, in JSON, that name an image by a former port of the cluster's registry, with today's name.

    A copy's pods would otherwise pull from the original's registry, or from none.
    """
    if not spec.registry_address or not (home.path / REGISTRY).is_dir():  # no backup has an engine's volume
        return {}
    hosting = decrypted(values, (_REGISTRY_HOSTING,), spec, home).get(_REGISTRY_HOSTING, b"")
    announced = re.search(rb'host: \\"([^\\]+)', hosting)
    address = spec.registry_address.encode()
    if not announced or announced[1] == address:
        return {}
    name = re.compile(rb'("(?:image|reference)":")' + re.escape(announced[1]) + b"/")
    objects = decrypted(values, ("/registry/",), spec, home)
    renamed = {key: name.sub(rb"\g<1>" + address + b"/", value) for key, value in objects.items() if name.search(value)}
    return renamed | {_REGISTRY_HOSTING: hosting.replace(announced[1], address)}


def without_other_planes(values: Mapping[str, bytes], spec: Spec, home: Home) -> dict[str, bytes | None]:
    """Return the changes that remove the other control planes and their Nodes, so that no machine calls them."""
    key = f"/registry/configmaps/{controlplanes.NAMESPACE}/{controlplanes.NAME}"
    try:
        config_map = orjson.loads(decrypted(values, (key,), spec, home)[key])
        others = [plane for plane in controlplanes.parse(config_map) if plane.name != machine.name(spec)]
    except _CORRUPT:  # there is no list
        return {}
    for plane in others:
        del config_map["data"][plane.name]
    changed = {key: orjson.dumps(config_map)}
    nodes = [_NODES + node for plane in others for node in plane.nodes]
    return {**changed, **transform(values, changed, spec, home), **dict.fromkeys(nodes)}


def volumes(values: Mapping[str, bytes], spec: Spec, home: Home) -> list[Volume]:
    """List the PersistentVolumes among the stored values."""
    listed = []
    for key, value in decrypted(values, (_VOLUMES,), spec, home).items():
        with contextlib.suppress(*_CORRUPT):
            volume = orjson.loads(value)
            is_bound = volume.get("status", {}).get("phase") == "Bound"
            listed.append(Volume(key.removeprefix(_VOLUMES), localvolumes.node_of(volume, spec.node_names), is_bound))
    return listed


def decrypted(values: Mapping[str, bytes], prefixes: tuple[str, ...], spec: Spec, home: Home) -> dict[str, bytes]:
    """Return the stored values below ``prefixes`` in JSON."""
    selected = {key: value for key, value in values.items() if key.startswith(prefixes)}
    return _decoded(selected | transform(values, dict.fromkeys(selected, b""), spec, home))


def as_json(values: Mapping[str, bytes], spec: Spec, home: Home) -> dict[str, bytes]:
    """Return stored values in JSON. They stay encrypted if the keys for that are not known here."""
    plain = dict(values)
    with contextlib.suppress(ClusterError):
        plain |= transform(values, dict.fromkeys(values, b""), spec, home)
    return _decoded(plain)


def _decoded(values: dict[str, bytes]) -> dict[str, bytes]:
    """Convert what upstream's API server stored in protobuf to JSON, which it reads too."""
    encoded = {key: b64encode(value).decode() for key, value in values.items() if value.startswith(_PROTOBUF)}
    if not encoded:
        return values
    command = [sys.executable, "-P", "-m", "minik8s.apiserver.protobuf.offline"]
    process = programs.run(command, stdin=orjson.dumps(encoded), env=control.environment())
    if process.code:
        raise ClusterError(f"cannot decode the cluster's objects: {process.last_error}")
    return values | {key: orjson.dumps(obj) for key, obj in orjson.loads(process.stdout).items()}


def transform(stored: Mapping[str, bytes], new: Mapping[str, bytes], spec: Spec, home: Home) -> dict[str, bytes]:
    """For the keys of ``new`` that are stored encrypted, encrypt the new value or, if empty, decrypt the stored one.

    A new object, whose stored value is empty, is encrypted if its resource is.
    """
    encrypted = [key for key in new if stored[key].startswith(_ENCRYPTED) or (new[key] and not stored[key])]
    config = userfiles.path_of(spec, home, flagfiles.ENCRYPTION) if encrypted else None
    return _offline({key: (stored[key], new[key]) for key in encrypted}, str(config)) if config else {}


def unreadable(values: Mapping[str, bytes], spec: Spec, home: Home) -> list[str]:
    """Return the keys of the objects that an API server with the encryption configuration of ``spec`` cannot read."""
    objects = {key: (value, b"") for key, value in values.items() if key.startswith("/registry/")}
    if config := userfiles.path_of(spec, home, flagfiles.ENCRYPTION):
        return sorted(_offline(objects, str(config), "--unreadable"))
    return sorted(key for key in objects if values[key].startswith(_ENCRYPTED))


def _offline(pairs: Mapping[str, tuple[bytes, bytes]], *arguments: str) -> dict[str, bytes]:
    request = orjson.dumps({key: [b64encode(value).decode() for value in pair] for key, pair in pairs.items()})
    command = [sys.executable, "-P", "-m", "minik8s.apiserver.encryption.offline", *arguments]
    process = programs.run(command, stdin=request, env=control.environment())
    if process.code:
        raise ClusterError(f"cannot read the cluster's encrypted objects: {process.last_error}")
    return {key: b64decode(value) for key, value in orjson.loads(process.stdout).items()}


def _new_prefixes(values: Mapping[str, bytes], spec: Spec) -> dict[bytes, bytes]:
    """Map the beginnings of the stored Nodes' pod addresses, in JSON, to those of the cluster's subnet."""
    names = [*spec.all_node_names, "hollow-1"]  # a Node that the user wrote may have any range
    nodes = b"".join(values.get(_NODES + name, b"") for name in names)
    ipv4 = _NODE_ADDRESS if spec.config.pod_subnet else _POD_CIDR
    own = {ipv4: f'"{spec.prefix}.', _POD_CIDR6: f'"{spec.cluster_cidr6.partition("::")[0]}:'}
    return {match[1]: prefix.encode() for pattern, prefix in own.items() if (match := pattern.search(nodes))}


def _renumbered(key: str, value: bytes, prefixes: dict[bytes, bytes]) -> bytes:
    """Return a stored object with its addresses moved from the old prefixes to the new."""

    def renumber(text: bytes) -> bytes:
        for old, new in prefixes.items():
            text = text.replace(old, new)
        return text

    if key.startswith(_ADDRESS_LISTS):
        return renumber(value)
    if not key.startswith(_ADDRESSES_IN_STATUS) or renumber(value) == value:
        return value
    obj = orjson.loads(value)
    obj["status"] = orjson.loads(renumber(orjson.dumps(obj["status"])))
    return orjson.dumps(obj)


def _moved_volume(value: bytes, spec: Spec, home: Home, former: str) -> bytes:
    """Return a PersistentVolume with its path moved from the cluster's ``former`` directory to ``home``."""
    volume: dict[str, Any] = orjson.loads(value)
    source = volume["spec"].get("local") or volume["spec"]["hostPath"]
    path = source["path"]
    if node := localvolumes.node_of(volume, spec.node_names):
        source["path"] = str(localvolumes.directory(home.node(node).resolve(), os.path.basename(path)))
    elif former and path.startswith(f"{former}/"):
        source["path"] = os.path.realpath(home.path) + path.removeprefix(former)
    return value if source["path"] == path else orjson.dumps(volume)
