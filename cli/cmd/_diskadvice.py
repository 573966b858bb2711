"""Adds to ``why``'s finding of a short disk what a cluster of this machine keeps there, and how to free each."""

import asyncio
import os
import shlex
from dataclasses import replace
from pathlib import Path
from typing import TypeVar

from minik8s.apimachinery import quantity
from minik8s.cli._localcluster.lookup import home_of
from minik8s.cli.cmd._advice import local_command
from minik8s.cli.util.session import Session
from minik8s.cluster import ClusterError
from minik8s.cluster.host.networking import rootless
from minik8s.cluster.operations.health import diskusage
from minik8s.cluster.operations.health.diskusage import Kind, Use
from minik8s.cluster.state import pidfile
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Compose, Rootless
from minik8s.componentbase.host import diskspace
from minik8s.diagnosis import Diagnosis, Finding, Survey
from minik8s.kubeclient import ApiError, Client, TransportError

_ResultT = TypeVar("_ResultT", bound=Diagnosis | Survey)

_TIMEOUT = 5.0
_MEGABYTE = 10**6
#: Less than this is not worth listing.
_SMALLEST = _MEGABYTE // 2
_FREE_SPACE = "Free disk space, for example with one of these commands. What they delete is lost."
_IN_DOCKER = "The nodes use the disk of Docker's volumes. To see what takes it, run on the machine: docker system df -v"
_WAIT = (
    "Wait: the node's condition ends five minutes after its disk has room, unless the kubelet's flags say otherwise."
)


async def with_usage(result: _ResultT, findings: list[Finding], session: Session) -> _ResultT:
    """Return a result whose ``findings``, which are about short disks, say what fills the cluster's own."""
    home = home_of(session.config)
    if home is None:
        return result
    spec = Spec.load(home) if home.exists() else None  # a clone's cluster has no folder
    if spec is None or isinstance(spec.layout, Compose):
        pressures = [each for each in findings if each.reason == "DiskPressure"]  # a full disk's report says it already
        return _with(result, {id(each): replace(each, advice=f"{each.advice} {_IN_DOCKER}") for each in pressures})
    disk = diskspace.containing(home.path)
    local = [each for each in findings if each.reason == "DiskFull" or each.path[-1].name in spec.node_names]
    if disk is None or not local:
        return result
    explained = {}
    short = []
    for finding in local:
        if not disk.is_full and await _has_room(session.client, finding.path[-1].name, home.path):
            explained[id(finding)] = replace(finding, details=(f"there is room again ({disk})",), advice=_WAIT)
        else:
            short.append(finding)
    if short:
        try:
            details = (f"{disk}; the cluster uses:", *await _rows(session.client, home, spec))
        except (OSError, ClusterError) as error:
            return replace(result, notes=(*result.notes, f"cannot measure what the cluster uses: {error}"))
        explained[id(short[0])] = replace(short[0], details=details, advice=_FREE_SPACE)
    return _with(result, explained)


def _with(result: _ResultT, explained: dict[int, Finding]) -> _ResultT:
    """Replace findings, which ``explained`` has by their ids."""
    return replace(result, findings=tuple(explained.get(id(each), each) for each in result.findings))


async def _has_room(client: Client, node: str, folder: Path) -> bool:
    """Return whether the disk is known to be above the hard eviction thresholds of a node's kubelet."""
    try:
        answer = await client.json("GET", f"/api/v1/nodes/{node}/proxy/configz", timeout=_TIMEOUT)
    except (ApiError, TransportError):
        return False
    configuration = answer["kubeletconfig"]
    disk = os.statvfs(folder)
    amounts = {
        "available": (disk.f_bavail * disk.f_frsize, disk.f_blocks * disk.f_frsize),
        "inodesFree": (disk.f_favail, disk.f_files),
    }
    for field in ("evictionHard", "evictionSoft"):
        for signal, least in (configuration.get(field) or {}).items():
            resource, _, measure = signal.partition(".")
            if resource in ("nodefs", "imagefs"):
                free, total = amounts[measure]
                if free < (float(least[:-1]) * total / 100 if least.endswith("%") else quantity.value(least)):
                    return False
    return True


async def _rows(client: Client, home: Home, spec: Spec) -> list[str]:
    uses = [use for use in await asyncio.to_thread(diskusage.measure, home, spec) if use.size >= _SMALLEST]
    claims = await _claims(client) if any(use.kind is Kind.VOLUME for use in uses) else {}
    rows = []
    for use in uses:
        name, remedy = _describe(use, claims, home, spec)
        rows += [f"{use.size / _MEGABYTE:6.0f} MB  {name}", f"{'':11}{remedy}"]
    return rows


async def _claims(client: Client) -> dict[str, str]:
    """Return the claim of each volume. The API server's cache answers also while the store cannot write."""
    try:
        listed = await client.json(
            "GET", "/api/v1/persistentvolumes", params={"resourceVersion": "0"}, timeout=_TIMEOUT
        )
    except (ApiError, TransportError):
        return {}
    references = {volume["metadata"]["name"]: volume["spec"].get("claimRef") for volume in listed["items"]}
    return {name: f"claim {claim['namespace']}/{claim['name']}" for name, claim in references.items() if claim}


def _describe(use: Use, claims: dict[str, str], home: Home, spec: Spec) -> tuple[str, str]:
    """Return the name of a use, and the command that frees it. Deleting an object would need room in the store."""
    if use.kind is Kind.VOLUME:
        [path] = use.paths
        empty = shlex.join(["find", "-H", str(path), "-xdev", "-mindepth", "1", "-delete"])
        return claims.get(path.name, f"volume {path.name}"), _as_owner(empty, use.node, home, spec)
    if use.kind is Kind.LOGS:
        files = ["-H", *map(str, use.paths), "-type", "f", "-name", "*.log*"]
        return "logs", f"find {shlex.join(files)} -exec truncate -s 0 {{}} +"
    return {
        Kind.IMAGES: ("images", f"{local_command('image rm', home)} IMAGE"),
        Kind.UNNEEDED_LAYERS: ("layers that no cluster needs", "mk8s image prune"),
        Kind.PODS: ("the temporary files of pods", "they go when their pods are evicted or deleted"),
        Kind.STORE: ("the store", f"{local_command('store compact', home)}   # once there is room for a copy of it"),
    }[use.kind]


def _as_owner(command: str, node: str, home: Home, spec: Spec) -> str:
    """Make a command run where the files of a plain user's pods can be deleted."""
    if not isinstance(spec.network, Rootless):
        return command
    if pidfile.running(home, f"kubelet-{node}") or pidfile.running(home, f"proxy-{node}"):
        return f"{local_command('node shell', home)} {node} -- {command}"
    has_subordinate_ids = rootless.subordinate_ids(os.getuid())
    return f"unshare --map-root-user {'--map-auto ' if has_subordinate_ids else ''}{command}"
