"""``mk8s debug``: runs a debug container in a pod, in a copy of it, or on a node.

Upstream: ``kubectl/pkg/cmd/debug``.
"""

import contextlib
import copy
import random
from pathlib import Path
from typing import NamedTuple

from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.patch import PatchError, strategic
from minik8s.apimachinery.schema.definitions import schema_of_kind
from minik8s.cli import flags
from minik8s.cli.cmd.exec import attach_or_log
from minik8s.cli.cmd.run import IMAGE_REFERENCE
from minik8s.cli.command import declare
from minik8s.cli.flaggroups import AttachFlags, FileFlags
from minik8s.cli.flags import key_values
from minik8s.cli.resource import builder, manifests, pods, watching, writer
from minik8s.cli.util.errors import CliError, print_error
from minik8s.cli.util.session import Session
from minik8s.kubeclient.rest import STRATEGIC_MERGE_PATCH

#: The alphabet of generated names: no vowels, and no digits that resemble them.
_LETTERS = "bcdfghjklmnpqrstvwxz2456789"
_NOT_CUSTOMIZABLE = {"name", "command", "image", "lifecycle", "volumeDevices"}


class _Profile(NamedTuple):
    """What a ``--profile`` gives the debug container and, on a node, its pod."""

    #: Replaces the container's security context, unless it is None.
    security_context: Object | None = None
    capabilities: tuple[str, ...] = ()
    is_privileged: bool = False
    has_host_namespaces: bool = False
    has_host_root: bool = False


_RESTRICTED = {
    "allowPrivilegeEscalation": False,
    "capabilities": {"drop": ["ALL"]},
    "runAsNonRoot": True,
    "seccompProfile": {"type": "RuntimeDefault"},
}
_PROFILES = {
    "legacy": _Profile(has_host_namespaces=True, has_host_root=True),
    "general": _Profile(capabilities=("SYS_PTRACE",), has_host_namespaces=True, has_host_root=True),
    "baseline": _Profile(security_context={}),
    "restricted": _Profile(security_context=_RESTRICTED),
    "netadmin": _Profile(capabilities=("NET_ADMIN", "NET_RAW"), has_host_namespaces=True),
    "sysadmin": _Profile(is_privileged=True, has_host_namespaces=True, has_host_root=True),
}


def _random_suffix() -> str:
    return "".join(random.choices(_LETTERS, k=5))


class DebugOptions(FileFlags, AttachFlags):
    arguments_only: bool = flags.boolean("treat the words after -- as arguments, not as the command")
    attach: bool = flags.boolean("attach to the debug container (default: with -i)")
    filename: list[str] = flags.string_slice("manifests that name the pods or nodes", short="f")
    custom: str = flags.string("file with a partial container spec to merge in")
    keep_annotations: bool = flags.boolean("with --copy-to: keep the pod's annotations")
    keep_init_containers: bool = flags.boolean("with --copy-to: keep the init containers", default=True)
    keep_labels: bool = flags.boolean("with --copy-to: keep the pod's labels")
    keep_liveness: bool = flags.boolean("with --copy-to: keep the liveness probes")
    keep_readiness: bool = flags.boolean("with --copy-to: keep the readiness probes")
    keep_startup: bool = flags.boolean("with --copy-to: keep the startup probes")
    profile: str = flags.string(
        "security profile: legacy, general, baseline, restricted, netadmin or sysadmin", default="general"
    )
    replace: bool = flags.boolean("with --copy-to: delete the original pod")
    container: str = flags.string("name of the new container", short="c")
    copy_to: str = flags.string("debug a copy of the pod with this name")
    env: list[str] = flags.string_array("environment variable as KEY=VALUE; may be repeated")
    image: str = flags.string("image of the new container")
    image_pull_policy: str = flags.string("pull policy: Always, IfNotPresent or Never")
    same_node: bool = flags.boolean("with --copy-to: run the copy on the same node")
    set_image: list[str] = flags.string_slice("with --copy-to: change images, as CONTAINER=IMAGE")
    share_processes: bool = flags.boolean(
        "with --copy-to: share one process namespace among the containers", default=True
    )
    target: str = flags.string("share the process namespace of this container")


@declare(
    "debug",
    DebugOptions,
    usage="(POD | TYPE[[.VERSION].GROUP]/NAME) [ -- COMMAND [args...] ]",
    examples="""
    mk8s debug web-0 -it --image=mk8s.local/host -- sh
    mk8s debug node/node-1 -it --image=mk8s.local/host -- sh
    """,
)
async def debug(session: Session, options: DebugOptions) -> int:
    """Start a debug container for each target, and attach to it if asked to."""
    words = options.words[: options.before_dash]
    command = options.words[len(words) :]
    _check_mode(options, command)
    _check_container(options)
    if not (words or options.filename):
        raise CliError("NAME or filename is required for debug")
    custom = _custom(options.custom) if options.custom else {}
    attaches = options.attach if "attach" in options.given else options.stdin
    for target in await _targets(session, options, words):
        debugger = _Debugger(session, copy.copy(options), command, custom)
        pod = await debugger.start(target)
        if (
            attaches
            and debugger.options.container
            and (code := await _attach_when_started(session, debugger.options, pod))
        ):
            return code
    return 0


def _check_mode(options: DebugOptions, command: list[str]) -> None:
    """Refuse the flags that need ``--copy-to``, or that conflict with it."""
    if not options.copy_to:
        copy_flags = {"replace": options.replace, "same-node": options.same_node, "set-image": options.set_image}
        for flag, value in copy_flags.items():
            if value:
                raise CliError(f"--{flag} may only be used with --copy-to.")
        if not options.image:
            raise CliError("you must specify --image when not using --copy-to.")
    elif not (options.image or options.set_image or command):
        raise CliError("you must specify --image, --set-image or command arguments.")
    elif command and not (options.container or options.image):
        raise CliError("you must specify an existing container or a new image when specifying args.")
    elif options.target:
        raise CliError("--target is incompatible with --copy-to. Use --share-processes instead.")


def _check_container(options: DebugOptions) -> None:
    if options.profile not in _PROFILES:
        raise CliError(f"unknown profile: {options.profile}")
    if options.attach and not (options.image or options.container):
        raise CliError("you must specify --container or create a new container using --image in order to attach.")
    if options.image_pull_policy not in ("", "Always", "IfNotPresent", "Never"):
        raise CliError(f"invalid image pull policy: {options.image_pull_policy}")
    if options.tty and not options.stdin:
        raise CliError("-i/--stdin is required for containers with -t/--tty=true")
    for image in [*filter(None, [options.image]), *key_values(options.set_image).values()]:
        if not IMAGE_REFERENCE.fullmatch(image):
            raise CliError(f'invalid image name "{image}": invalid reference format')


async def _targets(session: Session, options: DebugOptions, words: list[str]) -> list[Object]:
    """Fetch all pods and nodes before the first write. A workload stands for one of its pods."""
    names = [word if "/" in word else f"pod/{word}" for word in words]
    targets = []
    for item in await builder.select(session, options, names):
        if item.resource.kind in ("Pod", "Node"):
            targets.append(item.obj)
        elif options.filename:
            raise CliError(f'"{item.label}" not supported by debug')
        else:
            targets.append(await pods.pod_of(session, item.label))
    return targets


def _custom(path: str) -> Object:
    """Read the partial container spec of ``--custom``."""
    documents = manifests.read([path])
    forbidden = _NOT_CUSTOMIZABLE & documents[0].keys() if documents else set()
    if len(documents) != 1 or forbidden:
        raise CliError(f"{path} must hold one container without {', '.join(sorted(forbidden)) or 'anything else'}")
    return documents[0]


class _Debugger(NamedTuple):
    """Debugs one target. ``options`` is its own copy, in which ``container`` becomes the debug container's name."""

    session: Session
    options: DebugOptions
    command: list[str]
    custom: Object

    async def start(self, target: Object) -> Object:
        """Return the pod that has the debug container."""
        if target.get("kind") == "Node":
            return await self._on_node(target)
        return await (self._by_copy(target) if self.options.copy_to else self._by_ephemeral_container(target))

    def _say(self, text: str) -> None:
        if not self.options.quiet:
            print(text, flush=True)

    async def _info(self, pod: Object) -> builder.Info:
        meta = pod["metadata"]
        return builder.Info(await self.session.mapper.resolve("pods"), meta["name"], meta["namespace"])

    async def _create(self, meta: Object, spec: Object) -> Object:
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": meta, "spec": spec}
        return await writer.send(self.session, self.options, "POST", await self._info(pod), pod)

    def _new_container(self) -> Object:
        if not self.options.container:
            self.options.container = f"debugger-{_random_suffix()}"
            self._say(f"Defaulting debug container name to {self.options.container}.")
        return {"name": self.options.container, "terminationMessagePolicy": "File"}

    def _configure(self, container: Object, profile: _Profile, spec: Object) -> None:
        """Apply the flags, the profile and ``--custom`` to a container of the pod ``spec``, in that order."""
        options = self.options
        if self.command:
            container.pop("args", None)
        fields = {
            "args" if options.arguments_only else "command": self.command,
            "env": [{"name": name, "value": value} for name, value in key_values(options.env).items()],
            "image": options.image,
            "imagePullPolicy": options.image_pull_policy,
            "securityContext": _security_context(container.pop("securityContext", None) or {}, profile),
        }
        container |= {field: value for field, value in fields.items() if value}
        container |= {"stdin": options.stdin, "tty": options.tty}
        if self.custom:
            container |= _customized(container, self.custom)
        _warn_if_not_root(container, spec)

    async def _by_ephemeral_container(self, pod: Object) -> Object:
        """Add an ephemeral container to the pod. With ``--target`` it shares that container's process namespace."""
        options = self.options
        if options.target:
            self._say(
                f'Targeting container "{options.target}". If you don\'t see processes from this container it may be '
                "because the container runtime doesn't support this feature."
            )
        container = self._new_container() | ({"targetContainerName": options.target} if options.target else {})
        self._configure(container, _PROFILES[options.profile], pod["spec"])
        change = {"ephemeralContainers": [container]}
        if earlier := pod["spec"].get("ephemeralContainers"):
            change["$setElementOrder/ephemeralContainers"] = [{"name": each["name"]} for each in (*earlier, container)]
        return await writer.send(
            self.session,
            options,
            "PATCH",
            await self._info(pod),
            {"spec": change},
            content_type=STRATEGIC_MERGE_PATCH,
            subresource="ephemeralcontainers",
        )

    async def _by_copy(self, pod: Object) -> Object:
        """Create a copy of the pod with changed images or a debug container. ``--replace`` then deletes the pod."""
        options = self.options
        meta = {field: pod["metadata"].get(field) for field in ("namespace", "labels", "annotations")}
        spec = _copied_spec(options, pod["spec"])
        containers = {each["name"]: each for each in (*spec["containers"], *spec.get("initContainers", ()))}
        container = containers.get(options.container)
        if container is None and options.image:
            container = self._new_container()
            spec["containers"].append(container)
        if container is not None:
            self._configure(container, _PROFILES[options.profile], spec)
            _strip_copy(options, meta, spec)
        elif options.set_image:
            options.container = ""
            _strip_metadata(options, meta)  # kubectl keeps the labels here, so a Service sends traffic to the copy
        else:
            raise CliError("you must specify image when creating new container")
        created = await self._create({**meta, "name": options.copy_to}, spec)
        if options.replace:
            await writer.delete(self.session, options, await self._info(pod))
        return created

    async def _on_node(self, node: Object) -> Object:
        """Create a debug pod that, if the profile allows, has the node's namespaces and its files at ``/host``."""
        options = self.options
        name = node["metadata"]["name"]
        pod_name = f"node-debugger-{name}-{_random_suffix()}"
        options.container = options.container or "debugger"
        self._say(f"Creating debugging pod {pod_name} with container {options.container} on node {name}.")
        profile = _PROFILES["legacy" if options.profile == "general" else options.profile]  # no SYS_PTRACE on a node
        container = self._new_container()
        spec: Object = {"containers": [container], "nodeName": name, "restartPolicy": "Never"}
        spec["tolerations"] = [{"operator": "Exists"}]
        if profile.has_host_namespaces:
            spec |= {"hostIPC": True, "hostNetwork": True, "hostPID": True}
        if profile.has_host_root:
            container["volumeMounts"] = [{"name": "host-root", "mountPath": "/host"}]
            spec["volumes"] = [{"name": "host-root", "hostPath": {"path": "/"}}]
            if _has_this_machines_files(node):
                warning = f"{name} shares this machine's files: what you change below /host is changed on this machine"
                print_error(f"Warning: {warning}")
        self._configure(container, profile, spec)
        labels = {"app.kubernetes.io/managed-by": "kubectl-debug"}
        return await self._create({"name": pod_name, "namespace": self.session.namespace, "labels": labels}, spec)


def _security_context(current: Object, profile: _Profile) -> Object:
    context = copy.deepcopy(current if profile.security_context is None else profile.security_context)
    if profile.capabilities:
        context.setdefault("capabilities", {}).setdefault("add", []).extend(profile.capabilities)
    if profile.is_privileged:
        context["privileged"] = True
    return context


def _customized(container: Object, custom: Object) -> Object:
    """Merge ``--custom`` into a container. Lists such as ``env`` merge by key."""
    schema = schema_of_kind("", "v1", "Pod")
    assert schema is not None
    patch = {"spec": {"containers": [{**custom, "name": container["name"]}]}}
    try:
        pod: Object = strategic.apply({"spec": {"containers": [container]}}, patch, schema)
    except PatchError as error:
        raise CliError(f"--custom: {error}") from None
    return pod["spec"]["containers"][0]


def _warn_if_not_root(container: Object, spec: Object) -> None:
    context = container.get("securityContext") or {}
    has_privileges = context.get("privileged") or (context.get("capabilities") or {}).get("add")
    if has_privileges and (spec.get("securityContext") or {}).get("runAsUser") and context.get("runAsUser") != 0:
        print_error(
            "Warning: Non-root user is configured for the entire target Pod, and some capabilities granted by debug "
            'profile may not work. Please consider using "--custom" with a custom profile that specifies '
            '"securityContext.runAsUser: 0".'
        )


def _copied_spec(options: DebugOptions, original: Object) -> Object:
    spec = copy.deepcopy(original)
    spec.pop("ephemeralContainers", None)
    if not options.same_node:
        spec.pop("nodeName", None)
    if "share-processes" in options.given:
        spec["shareProcessNamespace"] = options.share_processes
    images = key_values(options.set_image)
    for container in spec["containers"]:
        container["image"] = images.get(container["name"], images.get("*", container["image"]))
    return spec


def _strip_metadata(options: DebugOptions, meta: Object) -> None:
    if not options.keep_labels or options.profile == "legacy":  # which ignores every --keep-* flag
        del meta["labels"]
    if not (options.keep_annotations or options.profile == "legacy"):
        del meta["annotations"]


def _strip_copy(options: DebugOptions, meta: Object, spec: Object) -> None:
    """Remove what would send traffic to a copy or restart it, unless a ``--keep-*`` flag keeps it."""
    _strip_metadata(options, meta)
    if options.profile == "legacy":
        return
    spec.setdefault("shareProcessNamespace", True)
    if not options.keep_init_containers:
        spec.pop("initContainers", None)
    probes = {"liveness": options.keep_liveness, "readiness": options.keep_readiness, "startup": options.keep_startup}
    for container in spec["containers"]:
        for probe, is_kept in probes.items():
            if not is_kept:
                container.pop(f"{probe}Probe", None)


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
    """Wait until the debug container has started, then attach to it. Say what keeps it waiting."""
    meta = pod["metadata"]
    reported = set()
    async for current in watching.states(session.client.resource("v1", "pods"), meta["namespace"], meta["name"]):
        if current is None:
            break
        statuses = current.get("status") or {}
        states = {
            status["name"]: status.get("state") or {}
            for group in ("containerStatuses", "initContainerStatuses", "ephemeralContainerStatuses")
            for status in statuses.get(group) or []
        }
        state = states.get(options.container) or {}
        if "running" in state or "terminated" in state:
            return await attach_or_log(session, options, current)
        message = (state.get("waiting") or {}).get("message")
        if message and message not in reported and not options.quiet:
            reported.add(message)
            print_error(f"Warning: container {options.container}: {message}")
    raise CliError(f"pod {meta['name']} was deleted")
