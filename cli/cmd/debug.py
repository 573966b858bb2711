"""``mk8s debug``: runs a debug container in a pod, in a copy of it, or on a node.

Upstream: ``kubectl/pkg/cmd/debug``.
"""

from __future__ import annotations

import contextlib
import copy
import random
import sys
from pathlib import Path
from typing import TYPE_CHECKING

from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.patch import json_merge
from minik8s.cli.cmd.exec import attach_or_log
from minik8s.cli.resource import manifests, watching
from minik8s.cli.resource.builder import parse_names
from minik8s.cli.util import pods
from minik8s.cli.util.errors import CliError
from minik8s.cli.util.flags import key_values
from minik8s.cli.util.session import Session
from minik8s.kubeclient.rest import STRATEGIC_MERGE_PATCH

if TYPE_CHECKING:
    from minik8s.cli.options.commands import DebugOptions


#: The alphabet of generated names: no vowels, and no digits that resemble them.
_LETTERS = "bcdfghjklmnpqrstvwxz2456789"
_NOT_CUSTOMIZABLE = {"name", "command", "image", "lifecycle", "volumeDevices"}


#: The security context of the debug container, by ``--profile``.
_PROFILES: dict[str, Object] = {
    "legacy": {},
    "general": {"capabilities": {"add": ["SYS_PTRACE"]}},
    "baseline": {},
    "restricted": {
        "allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}, "runAsNonRoot": True,
        "seccompProfile": {"type": "RuntimeDefault"},
    },
    "netadmin": {"capabilities": {"add": ["NET_ADMIN", "NET_RAW"]}},
    "sysadmin": {"privileged": True},
}  # fmt: skip


def _random_suffix() -> str:
    return "".join(random.choices(_LETTERS, k=5))


async def debug(session: Session, options: DebugOptions) -> int:
    """Start a debug container for each target, and attach to the first if asked to."""
    split = len(options.words) if options.before_dash is None else options.before_dash
    targets = options.words[:split]
    command = options.words[split:]
    if not (options.image or options.copy_to):
        raise CliError("you must specify --image when not using --copy-to.")
    if not targets:
        raise CliError("NAME or TYPE/NAME is required for debug")
    if options.profile not in _PROFILES:
        raise CliError(f"unknown profile: {options.profile}")

    for word in targets:
        _, named = await parse_names(session, [word]) if "/" in word else ([], [])
        if named and named[0].resource.kind == "Node":
            node = await session.client.resource("v1", "nodes").get(named[0].name)
            pod = await _debug_node(session, options, node, command)
        elif options.copy_to:
            pod = await _debug_by_copy(session, options, await pods.pod_of(session, word), command)
        else:
            pod = await _debug_by_ephemeral_container(session, options, await pods.pod_of(session, word), command)
        if options.stdin or options.attach:
            return await _attach_when_started(session, options, pod)
    return 0


def _container(options: DebugOptions, name: str, command: list[str]) -> Object:
    container: Object = {"name": name, "image": options.image, "terminationMessagePolicy": "File"}
    if command:
        container["args" if options.arguments_only else "command"] = command
    if options.env:
        assignments = (text.partition("=") for text in options.env)
        container["env"] = [{"name": variable, "value": value} for variable, _, value in assignments]
    if options.image_pull_policy:
        container["imagePullPolicy"] = options.image_pull_policy
    container |= {"stdin": options.stdin, "tty": options.tty}
    if _PROFILES[options.profile]:
        container["securityContext"] = _PROFILES[options.profile]
    return json_merge.apply(container, _custom(options.custom)) if options.custom else container


def _custom(path: str) -> Object:
    """Read the partial container spec of ``--custom``."""
    documents = manifests.read([path])
    forbidden = _NOT_CUSTOMIZABLE & documents[0].keys() if documents else set()
    if len(documents) != 1 or forbidden:
        raise CliError(f"{path} must hold one container without {', '.join(sorted(forbidden)) or 'anything else'}")
    return documents[0]


def _container_name(options: DebugOptions) -> str:
    if not options.container:
        options.container = f"debugger-{_random_suffix()}"
        if not options.quiet:
            print(f"Defaulting debug container name to {options.container}.", file=sys.stderr)
    return str(options.container)


async def _debug_by_ephemeral_container(
    session: Session, options: DebugOptions, pod: Object, command: list[str]
) -> Object:
    """Add an ephemeral container to the pod. With ``--target`` it shares that container's process namespace."""
    meta = pod["metadata"]
    if options.target and not options.quiet:
        print(
            f'Targeting container "{options.target}". If you don\'t see processes from this container it may be '
            "because the container runtime doesn't support this feature.",
            file=sys.stderr,
        )
    container = _container(options, _container_name(options), command)
    if options.target:
        container["targetContainerName"] = options.target
    change = {"spec": {"ephemeralContainers": [container]}}
    return await session.client.resource("v1", "pods").patch(
        meta["name"], change, meta["namespace"], content_type=STRATEGIC_MERGE_PATCH, subresource="ephemeralcontainers"
    )


async def _debug_by_copy(session: Session, options: DebugOptions, pod: Object, command: list[str]) -> Object:
    """Create a copy of the pod with changed images or an added debug container, for ``--copy-to``."""
    meta = pod["metadata"]
    spec = copy.deepcopy(pod["spec"])
    for field in ("nodeName", "ephemeralContainers"):
        spec.pop(field, None)
    if options.same_node:
        spec["nodeName"] = pod["spec"]["nodeName"]
    spec["shareProcessNamespace"] = options.share_processes

    images = key_values(options.set_image)
    for container in spec["containers"]:
        container["image"] = images.get(container["name"], images.get("*", container["image"]))
        for probe in ("liveness", "readiness", "startup"):
            if not getattr(options, f"keep_{probe}"):
                container.pop(f"{probe}Probe", None)
    existing = next((candidate for candidate in spec["containers"] if candidate["name"] == options.container), None)
    if existing is not None:
        existing |= {k: v for k, v in _container(options, options.container, command).items() if v}
    elif options.image:
        spec["containers"].append(_container(options, _container_name(options), command))
    if not options.keep_init_containers:
        spec.pop("initContainers", None)

    kept_metadata = {
        field: meta[field] for field in ("labels", "annotations") if getattr(options, f"keep_{field}") and field in meta
    }
    debug_pod = {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": options.copy_to, **kept_metadata},
        "spec": spec,
    }
    client = session.client.resource("v1", "pods")
    if options.replace:
        await client.delete(meta["name"], meta["namespace"])
    return await client.create(debug_pod, meta["namespace"])


async def _debug_node(session: Session, options: DebugOptions, node: Object, command: list[str]) -> Object:
    """Create a debug pod that shares the node's namespaces and mounts its root filesystem at ``/host``."""
    name = node["metadata"]["name"]
    pod_name = f"node-debugger-{name}-{_random_suffix()}"
    options.container = options.container or "debugger"
    if not options.quiet:
        print(f"Creating debugging pod {pod_name} with container {options.container} on node {name}.", file=sys.stderr)
    if _has_this_machines_files(node):
        warning = f"{name} shares this machine's files: what you change below /host is changed on this machine"
        print(f"Warning: {warning}", file=sys.stderr)
    container = _container(options, options.container, command)
    container["volumeMounts"] = [{"name": "host-root", "mountPath": "/host"}]
    spec = {
        "containers": [container],
        "hostIPC": True,
        "hostNetwork": True,
        "hostPID": True,
        "nodeName": name,
        "restartPolicy": "Never",
        "tolerations": [{"operator": "Exists"}],
        "volumes": [{"name": "host-root", "hostPath": {"path": "/"}}],
    }
    meta = {"name": pod_name, "labels": {"app.kubernetes.io/managed-by": "kubectl-debug"}}
    debug_pod = {"apiVersion": "v1", "kind": "Pod", "metadata": meta, "spec": spec}
    return await session.client.resource("v1", "pods").create(debug_pod, session.namespace)


def _has_this_machines_files(node: Object) -> bool:
    """Return whether a node runs on this kernel and, unlike a node of kind, has no machine id of its own."""
    info = (node.get("status") or {}).get("nodeInfo") or {}
    is_on_this_kernel = info.get("bootID") and info["bootID"] == _read_id("/proc/sys/kernel/random/boot_id")
    machine_ids = ("", _read_id("/etc/machine-id"), _read_id("/var/lib/dbus/machine-id"))
    return bool(is_on_this_kernel) and info.get("machineID", "") in machine_ids


def _read_id(path: str) -> str:
    with contextlib.suppress(OSError):
        return Path(path).read_text().strip()
    return ""


async def _attach_when_started(session: Session, options: DebugOptions, pod: Object) -> int:
    """Wait until the debug container has started, then attach to it."""
    meta = pod["metadata"]
    async for current in watching.states(session.client.resource("v1", "pods"), meta["namespace"], meta["name"]):
        if current is None:
            break
        statuses = current.get("status") or {}
        states = {
            status["name"]: status.get("state") or {}
            for group in ("containerStatuses", "ephemeralContainerStatuses")
            for status in statuses.get(group) or []
        }
        state = states.get(options.container) or {}
        if "running" in state or "terminated" in state:
            return await attach_or_log(session, options, current)
    raise CliError(f"pod {meta['name']} was deleted")
