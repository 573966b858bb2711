"""Computes how stored objects must change when their cluster's directory or subnet has changed."""

import os
import re
from collections.abc import Mapping
from typing import Any

import orjson

from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import SLOTS, Spec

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
_POD_CIDR = re.compile(rb'"podCIDR":"10\.(\d+)\.')
_PROVISIONED = re.compile(r"(?P<directory>.*)/nodes/(?P<node>[^/]+)/local-volumes/[^/]+")
_FIRST_SUBNET = 64


def changes(values: Mapping[str, bytes], spec: Spec, home: Home, former: str = "") -> dict[str, bytes]:
    """Return the values, by key, that must change for the cluster ``spec`` in ``home``.

    ``former`` is the cluster's previous directory, if that is known.
    """
    subnet = _stored_subnet(values) if spec.bridged else None
    own_subnet = _FIRST_SUBNET + spec.slot
    changed = {}
    for key, value in values.items():
        try:
            if key.startswith(_VOLUMES):
                changed[key] = _moved_volume(value, spec, os.path.realpath(home.path), former)
            elif subnet is not None and subnet != own_subnet:
                changed[key] = _renumbered(key, value, subnet, own_subnet)
        except (ValueError, KeyError, TypeError, AttributeError):
            continue  # encrypted or corrupt, so it cannot be changed
    return {key: value for key, value in changed.items() if value != values[key]}


def _stored_subnet(values: Mapping[str, bytes]) -> int | None:
    """Return the N of the subnet 10.N.0.0/16 in which the stored Nodes have their pods."""
    matches = (_POD_CIDR.search(value) for key, value in values.items() if key.startswith(_NODES))
    subnets = (int(match[1]) for match in matches if match)
    return next((subnet for subnet in subnets if subnet - _FIRST_SUBNET in range(SLOTS)), None)


def _renumbered(key: str, value: bytes, old: int, new: int) -> bytes:
    """Return a stored object with the addresses of subnet number ``old`` moved to subnet number ``new``."""

    def renumber(text: bytes) -> bytes:
        return re.sub(rb'("10\.|"fd00:10:)%d([.:])' % old, rb"\g<1>%d\g<2>" % new, text)

    if key.startswith(_ADDRESS_LISTS):
        return renumber(value)
    if not key.startswith(_ADDRESSES_IN_STATUS) or renumber(value) == value:
        return value
    obj = orjson.loads(value)
    obj["status"] = orjson.loads(renumber(orjson.dumps(obj["status"])))
    return orjson.dumps(obj)


def _moved_volume(value: bytes, spec: Spec, directory: str, former: str) -> bytes:
    """Return a PersistentVolume with its path moved from the cluster's ``former`` directory to ``directory``."""
    volume: dict[str, Any] = orjson.loads(value)
    source = volume["spec"].get("local") or volume["spec"]["hostPath"]
    path = source["path"]
    provisioner = volume["metadata"].get("annotations", {}).get("pv.kubernetes.io/provisioned-by")
    provisioned = _PROVISIONED.fullmatch(path) if provisioner == "minik8s.io/local" else None
    if provisioned and provisioned["node"] in spec.all_node_names:
        former = provisioned["directory"]
    if not former or former == directory or not path.startswith(f"{former}/"):
        return value
    source["path"] = directory + path.removeprefix(former)
    return orjson.dumps(volume)
