"""Gives a new cluster its Service ranges. They are fixed from then on, because every Service has an address in them."""

import contextlib
import re
from ipaddress import ip_network

from minik8s.cluster import ClusterError
from minik8s.cluster.host.networking import network, overlaps
from minik8s.cluster.operations.store import datadirs
from minik8s.cluster.planning import servicecidr
from minik8s.cluster.planning.options import UpOptions
from minik8s.cluster.progress import Progress
from minik8s.cluster.state import inventory
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import SERVICE_CIDR, SERVICE_CIDR6, Spec
from minik8s.cluster.state.variants import Bridged

#: In order of preference. They avoid the nodes' subnets, the containers' network and Docker's default pools.
_CANDIDATES = {
    4: (SERVICE_CIDR, "10.112.0.0/16", "172.16.0.0/16", "100.96.0.0/16"),
    6: (SERVICE_CIDR6, "fd00:10:112::/112", "fd96:10:96::/112"),
}
_STORED_KEY = "/registry/servicecidrs/kubernetes"
#: Finds the ranges in JSON, and in the protobuf of upstream's API server.
_STORED_RANGE = re.compile(rb"\d+\.\d+\.\d+\.\d+/\d\d|[0-9a-f]{1,4}:[0-9a-f:]+/1[0-2]\d")


def require_unchanged(spec: Spec, options: UpOptions) -> None:
    """Raise ClusterError if the options ask for other ranges than an existing cluster has."""
    if any(cidr != spec.service_cidr_of(version) for version, cidr in _requested(spec, options.service_cidr).items()):
        raise ClusterError(
            f"cluster {spec.name} was made with the Service range {spec.service_cidrs}, in which its Services have "
            f"their addresses. For {options.service_cidr}, choose another --name, or take it down with its data: "
            f"mk8s down --name {spec.name} --purge"
        )


def choose(spec: Spec, home: Home, options: UpOptions, progress: Progress) -> None:
    """Set a new cluster's ranges: those of the data that it finds, else the requested ones, else free ones."""
    if stored := _in_store(home):
        _set(spec, stored)
        require_unchanged(spec, options)
        return
    text = spec.layout.default_service_cidr() if options.service_cidr is None else options.service_cidr
    ranges = _requested(spec, text)
    for version in spec.families:
        if version not in ranges:
            ranges[version] = _free_range(spec, options, version, progress)
        elif user := _own_user(ranges[version], spec, options):
            raise ClusterError(f"the Service range {ranges[version]} overlaps {user}: choose another")
    _set(spec, ranges)


def _requested(spec: Spec, text: str | None) -> dict[int, str]:
    try:
        ranges = {} if text is None else servicecidr.parse(text)
    except ValueError as error:
        raise ClusterError(f"--service-cidr {text}: {error}") from None
    if 6 in ranges and not spec.dual:
        raise ClusterError(f"the Service range {ranges[6]} needs networking.ipFamily: dual in the cluster file")
    if 4 in ranges:
        spec.layout.check_service_cidr(ranges[4])
    return ranges


def _set(spec: Spec, ranges: dict[int, str]) -> None:
    spec.config.service_subnet = ranges[4]
    if 6 in ranges:
        spec.config.service_subnet6 = ranges[6]
    spec.layout.set_service_cidr(ranges[4])


def _in_store(home: Home) -> dict[int, str]:
    """Return the ranges in the data of a cluster that has lost its spec."""
    member = home.etcd("etcd-0")
    if not inventory.has_store_data(member):
        return {}
    with contextlib.suppress(datadirs.DamagedStore, ValueError):  # the start deals with damage
        value = datadirs.read(home, member).values.get(_STORED_KEY, b"")
        return servicecidr.parse(b",".join(_STORED_RANGE.findall(value)).decode())
    return {4: SERVICE_CIDR}


def _free_range(spec: Spec, options: UpOptions, version: int, progress: Progress) -> str:
    """Return the first candidate that nothing uses or, failing that, that the cluster itself does not use."""
    possible = [cidr for cidr in _CANDIDATES[version] if not _own_user(cidr, spec, options)]
    default = possible[0]
    is_control_plane_fixture = options.parent is not None and not spec.node_names
    if is_control_plane_fixture or not spec.store.starts_empty:  # its data may have the default range
        return default
    routes = overlaps.machine_routes(version)

    def user_of(cidr: str) -> str:
        return _own_user(cidr, spec, options) or network.clash(cidr, routes) or overlaps.nameserver_in(cidr)

    chosen = next((cidr for cidr in possible if not user_of(cidr)), default)
    if chosen != (usual := _CANDIDATES[version][0]):
        progress.note(f"the Service range {usual} overlaps {user_of(usual)}: this cluster gets {chosen}")
    return chosen


def _own_user(cidr: str, spec: Spec, options: UpOptions) -> str:
    """Describe the cluster's other range that overlaps ``cidr``. A subnet that is yet to be chosen gives way."""
    ranges = {}
    if options.subnet:
        ranges[options.subnet] = "--subnet"
    if spec.config.pod_subnet or not isinstance(spec.network, Bridged):
        ranges[spec.cluster_cidr] = "the pod range"
    for other, name in (ranges | spec.layout.networks()).items():
        with contextlib.suppress(ValueError):  # a malformed --subnet gets an error of its own
            if ip_network(other).overlaps(ip_network(cidr)):
                return f"{name} {other}"
    return ""
