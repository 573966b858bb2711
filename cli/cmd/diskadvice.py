"""Adds to ``why``'s finding of a short disk what a cluster of this machine keeps there, and how to free each."""

import asyncio
import os
import shlex
from dataclasses import replace
from typing import NamedTuple

from minik8s.apimachinery import quantity
from minik8s.cli.cmd.advice import local_command
from minik8s.cli.localcluster.lookup import home_of
from minik8s.cli.util.session import Session
from minik8s.cluster import ClusterError
from minik8s.cluster.host.networking import rootless
from minik8s.cluster.operations.health import diskusage
from minik8s.cluster.providers.interface import Provider
from minik8s.cluster.providers.registry import provider_of
from minik8s.cluster.providers.usage import Kind, Room, Use
from minik8s.cluster.state import pidfile
from minik8s.cluster.state.variants import Rootless
from minik8s.diagnosis import Diagnosis, Finding, Survey
from minik8s.kubeclient import ApiError, Client, TransportError
from minik8s.util.formats.sizes import megabytes
from minik8s.util.host import diskspace

_TIMEOUT = 5.0
_MEGABYTE = 10**6
#: Less than this is not worth listing.
_SMALLEST = _MEGABYTE // 2
_FREE_SPACE = "Free disk space, for example with one of these commands. What they delete is lost."
_WAIT = (
    "Wait: the node's condition ends five minutes after its disk has room, unless the kubelet's flags say otherwise."
)


class _Shortfall(NamedTuple):
    """The bytes or inodes that a disk lacks to reach the eviction threshold ``setting``."""

    setting: str
    missing: int
    is_inodes: bool


async def with_usage[ResultT: Diagnosis | Survey](
    result: ResultT, findings: list[Finding], session: Session
) -> ResultT:
    """Return a result whose ``findings``, which are about short disks, say what fills the cluster's own."""
    home = home_of(session.config)
    if home is None:
        return result
    try:
        return _with(result, await _explain(findings, session.client, provider_of(home)))
    except (OSError, ClusterError) as error:
        return replace(result, notes=(*result.notes, f"cannot measure what the cluster uses: {error}"))


async def _explain(findings: list[Finding], client: Client, provider: Provider) -> dict[int, Finding]:
    """Return better findings for those about the cluster's own disk, by the ids of the old ones."""
    home = provider.home
    spec = provider.spec
    local = [each for each in findings if each.reason == "DiskFull" or each.path[-1].name in spec.node_names]
    if not local:
        return {}
    # A cluster whose data are elsewhere may still have a folder, on a disk that is full.
    is_home_full = diskspace.is_full(home.path)
    elsewhere = None if is_home_full and home.exists() else await asyncio.to_thread(provider.data.usage_elsewhere)
    if elsewhere:
        room = elsewhere.room
        disk = f"{elsewhere.disk_name}: {megabytes(room.free, 0)} of {megabytes(room.size, 0)} free"
    else:
        room = Room.of(home.path)
        disk = str(diskspace.containing(home.path))
    explained = {}
    short = []
    shortfalls: list[_Shortfall] = []
    is_full = any(finding.reason == "DiskFull" for finding in local) or (is_home_full and not elsewhere)
    for finding in local:
        met = None if is_full else await _shortfalls(client, finding.path[-1].name, room)
        if met == []:
            explained[id(finding)] = replace(finding, details=(f"there is room again ({disk})",), advice=_WAIT)
        else:
            short.append(finding)
            shortfalls += met or ()
    if short:
        uses = elsewhere.uses if elsewhere else await asyncio.to_thread(diskusage.measure, home, spec)
        details = (f"{disk}; the cluster uses:", *await _rows(client, uses, provider, on_nodes=bool(elsewhere)))
        explained[id(short[0])] = replace(short[0], details=details, advice=_advice(shortfalls, uses))
    return explained


def _advice(shortfalls: list[_Shortfall], uses: list[Use]) -> str:
    """Say how much to free for which threshold, and whether the cluster has that much."""
    if not shortfalls:
        return _FREE_SPACE
    worst = max(shortfalls, key=lambda each: (not each.is_inodes, each.missing))
    amount = f"{worst.missing} inodes" if worst.is_inodes else megabytes(max(worst.missing, _MEGABYTE), 0)
    if worst.is_inodes or sum(use.size for use in uses) >= worst.missing:
        how = ", for example with one of these commands. What they delete is lost"
    else:
        how = ". The cluster uses less than that, so delete other files of this disk"
    return f"Free disk space, at least {amount}{how}. Or lower the kubelet's flag {worst.setting}."


def _with[ResultT: Diagnosis | Survey](result: ResultT, explained: dict[int, Finding]) -> ResultT:
    """Replace findings, which ``explained`` has by their ids."""
    return replace(result, findings=tuple(explained.get(id(each), each) for each in result.findings))


async def _shortfalls(client: Client, node: str, room: Room) -> list[_Shortfall] | None:
    """Return the eviction thresholds of a node's kubelet that the disk is below, or None if it does not tell them."""
    try:
        answer = await client.json("GET", f"/api/v1/nodes/{node}/proxy/configz", timeout=_TIMEOUT)
    except ApiError, TransportError:
        return None
    configuration = answer["kubeletconfig"]
    amounts = {"available": (room.free, room.size), "inodesFree": (room.free_inodes, room.inodes)}
    shortfalls = []
    for field, flag in (("evictionHard", "eviction-hard"), ("evictionSoft", "eviction-soft")):
        for signal, least in (configuration.get(field) or {}).items():
            resource, _, measure = signal.partition(".")
            if resource in ("nodefs", "imagefs") and least != "100%":  # which disables a threshold
                free, total = amounts[measure]
                wanted = int(float(least[:-1]) * total / 100) if least.endswith("%") else quantity.value(least)
                if total and free < wanted:
                    shortfalls.append(_Shortfall(f"{flag}: {signal}<{least}", wanted - free, measure == "inodesFree"))
    return shortfalls


async def _rows(client: Client, uses: list[Use], provider: Provider, *, on_nodes: bool) -> list[str]:
    """Return two lines for each use, the largest first. With ``on_nodes``, only the nodes can reach the paths."""
    uses = sorted((use for use in uses if use.size >= _SMALLEST), key=lambda use: -use.size)
    claims = await _claims(client) if any(use.kind is Kind.VOLUME for use in uses) else {}
    rows = []
    for use in uses:
        name, remedy = _describe(use, claims, provider, on_nodes=on_nodes)
        rows += [f"{megabytes(use.size, 0):>9}  {name}", f"{'':11}{remedy}"]
    return rows


async def _claims(client: Client) -> dict[str, str]:
    """Return the claim of each volume. The API server's cache answers also while the store cannot write."""
    try:
        listed = await client.json(
            "GET", "/api/v1/persistentvolumes", params={"resourceVersion": "0"}, timeout=_TIMEOUT
        )
    except ApiError, TransportError:
        return {}
    references = {volume["metadata"]["name"]: volume["spec"].get("claimRef") for volume in listed["items"]}
    return {name: f"claim {claim['namespace']}/{claim['name']}" for name, claim in references.items() if claim}


def _describe(use: Use, claims: dict[str, str], provider: Provider, *, on_nodes: bool) -> tuple[str, str]:
    """Return the name of a use, and the command that frees it. Deleting an object would need room in the store."""
    home = provider.home
    shell = f"{local_command('node shell', home)} {use.node} -- "
    if use.kind is Kind.VOLUME:
        [path] = use.paths
        empty = shlex.join(["find", "-H", str(path), "-xdev", "-mindepth", "1", "-delete"])
        prefix = shell if on_nodes else _as_owner(use.node, provider, shell)
        return claims.get(path.name, f"volume {path.name}"), prefix + empty
    if use.kind is Kind.LOGS:
        files = ["-H", *map(str, use.paths), "-type", "f", "-name", "*.log*"]
        return "logs", f"{shell if on_nodes else ''}find {shlex.join(files)} -exec truncate -s 0 {{}} +"
    remove_image = f"{local_command('image rm', home)} IMAGE"
    return {
        Kind.IMAGES: ("images", remove_image),
        Kind.ENGINE_IMAGES: ("the engine's images, also those of other projects", remove_image),
        Kind.UNNEEDED_LAYERS: ("layers that no cluster needs", "mk8s image prune"),
        Kind.PODS: ("the temporary files of pods", "they go when their pods are evicted or deleted"),
        Kind.STORE: ("the store", local_command("store compact", home)),
    }[use.kind]


def _as_owner(node: str, provider: Provider, shell: str) -> str:
    """Return the prefix that makes a command run where the files of a plain user's pods can be deleted."""
    if not isinstance(provider.spec.network, Rootless):
        return ""
    if pidfile.running(provider.home, f"kubelet-{node}") or pidfile.running(provider.home, f"proxy-{node}"):
        return shell
    if not (ranges := rootless.subordinate_ids(os.getuid())):
        return "unshare --map-root-user "
    users, groups = (f"{first},1,{count}" for first, count in ranges)  # --map-auto knows no directory service
    return f"unshare --map-root-user --map-users={users} --map-groups={groups} "
