"""Translates CRI configuration into the launch specs of :mod:`kubelet.cri.shim.specs`."""

import os
import re
from collections.abc import Sequence
from functools import lru_cache
from pathlib import Path

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet import criapi, sysctls
from minik8s.kubelet.cri import keyrings
from minik8s.kubelet.cri.native import confinement, plain
from minik8s.kubelet.cri.native.imagestore.store import ImageFiles
from minik8s.kubelet.cri.native.limitview import LimitView
from minik8s.kubelet.cri.native.records import ContainerRecord, Sandbox
from minik8s.kubelet.cri.native.seccomp import ProfileError, compile_profile
from minik8s.kubelet.cri.native.seccompdefault import default_profile
from minik8s.kubelet.cri.pauseprogram import program
from minik8s.kubelet.cri.podfiles import read_profile
from minik8s.kubelet.cri.shim import syscalls
from minik8s.kubelet.cri.shim.identity import ALL, CAPABILITIES, capability_mask, high_ids
from minik8s.kubelet.cri.shim.landlock import has_scopes
from minik8s.kubelet.cri.shim.specs import (
    CgroupMount,
    ContainerSpec,
    Device,
    ExecSpec,
    ImageVolume,
    Mount,
    PauseSpec,
)
from minik8s.kubelet.criapi import NamespaceMode
from minik8s.kubelet.images.host import listings_directory
from minik8s.util.linux import netns
from minik8s.util.linux.privileges import other_users

DEFAULT_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
SHM_SIZE = 64 << 20  # Docker's and containerd's default
_SYS_ADMIN = 1 << CAPABILITIES.index("SYS_ADMIN")
_OF_AN_INTERFACE = re.compile(r"net/ipv[46]/(conf|neigh)/(?!(all|default|lo)/)")
# The system calls needed to exec and run the pause program
_PAUSE_CALLS = ["execve", "execveat", "brk", "mmap", "munmap", "rt_sigaction", "rt_sigreturn", "restart_syscall"]
_PAUSE_CALLS += ["pause", "ppoll"]


def pause_spec(sandbox: Sandbox, state_dir: str) -> PauseSpec:
    """Build the pause process's launch spec, including which namespaces it creates."""
    config = sandbox.config
    namespaces: list[str] = []
    if sandbox.mode != "plain":
        namespaces = ["mnt", "uts"]  # with the node's network too: nodes have names, and share the machine's
        if sandbox.mode == "user":
            namespaces.append("user")
        if sandbox.pod_network or (sandbox.mode == "root" and config.network is not NamespaceMode.NODE):
            namespaces.append("net")
        if config.ipc is not NamespaceMode.NODE:
            namespaces.append("ipc")
        if config.pid is NamespaceMode.POD:
            namespaces.append("pid")
    of_interfaces = interface_sysctls(sandbox)
    return {
        "new": namespaces,
        "users": not config.host_users,
        "other_users": other_users() if sandbox.mode == "user" else 0,
        "high_ids": _high_ids(sandbox),
        "node_users": _stays_in_user_namespace(sandbox),
        "network_users": _joins_owner_of_network(sandbox),
        "mark": f"{state_dir}:{sandbox.id}",
        "hostname": config.hostname,
        "shm_size": SHM_SIZE if "ipc" in namespaces else 0,
        "sysctls": dict(entry for entry in _sysctls(config.sysctls, namespaces) if entry not in of_interfaces),
        "default_sysctls": _default_sysctls(sandbox) if "net" in namespaces else {},
        "program": program(os.uname().machine),
        "seccomp": _pause_filter(),
    }


def _high_ids(sandbox: Sandbox) -> list[int]:
    """Return the ids above 65535 that a rootless pod's own user namespace maps."""
    if sandbox.mode != "user" or not other_users() or _stays_in_user_namespace(sandbox):
        return []
    named = sandbox.config.annotations.get(criapi.IDS_ANNOTATION, "").split()
    return high_ids({int(word) for word in named if word.isdecimal()})


def _stays_in_user_namespace(sandbox: Sandbox) -> bool:
    """Return whether a rootless pod runs in the cluster's user namespace, and not in one of its own.

    That namespace owns the node's network, so only there do the capabilities of a hostNetwork pod apply to it. Without
    subordinate ids it has no user 0.
    """
    has_node_network = sandbox.config.network is NamespaceMode.NODE
    return sandbox.mode == "user" and has_node_network and other_users() > 0 and netns.can_configure()


def _joins_owner_of_network(sandbox: Sandbox) -> bool:
    """Return whether a pod runs in the user namespace that owns the node's network where the cluster has no user 0."""
    has_node_network = sandbox.config.network is NamespaceMode.NODE
    return sandbox.mode == "user" and has_node_network and not other_users() and netns.has_own_root()


def _default_sysctls(sandbox: Sandbox) -> dict[str, str]:
    """Return the sysctls that let any user bind low ports and ping, as in containerd 2. The pod's own override them."""
    values = {"net/ipv4/ip_unprivileged_port_start": "0"}
    if sandbox.config.host_users:  # containerd leaves ping alone in a pod with users of its own
        last_group = other_users() if sandbox.mode == "user" else (1 << 31) - 1  # the kernel takes only mapped ids
        values["net/ipv4/ping_group_range"] = f"0 {last_group}"
    return values


def interface_sysctls(sandbox: Sandbox) -> list[tuple[str, str]]:
    """Return the pod's ``(path below /proc/sys, value)`` sysctls that exist only once it has joined the network."""
    if not sandbox.pod_network:
        return []
    return [entry for entry in _sysctls(sandbox.config.sysctls, ["net", "ipc"]) if _OF_AN_INTERFACE.match(entry[0])]


def _sysctls(values: dict[str, str], namespaces: list[str]) -> list[tuple[str, str]]:
    try:
        return sorted(sysctls.namespaced_paths(values, namespaces).items())
    except ValueError as error:
        raise RuntimeServiceError(str(error)) from error


@lru_cache(1)
def _pause_filter() -> bytes:
    waiting = {"names": _PAUSE_CALLS, "action": "SCMP_ACT_ALLOW"}
    return compile_profile({"defaultAction": "SCMP_ACT_ERRNO", "syscalls": [waiting]}, os.uname().machine, 0)


@lru_cache(32)
def _default_filter(capabilities: int) -> bytes:
    return compile_profile(default_profile(), os.uname().machine, capabilities)


@lru_cache(1)
def _keyrings_filter() -> bytes:
    return compile_profile(keyrings.profile(), os.uname().machine, 0)


@lru_cache(1)
def _confining_filter() -> bytes:
    return compile_profile(confinement.seccomp_profile(), os.uname().machine, 0)


def _plain_filter(security: criapi.SecurityContext) -> bytes:
    """Return the filter of a plain process, which has its user's session keyring. It gets no other profile."""
    return b"" if security.privileged or security.seccomp_profile in ("", "unconfined") else _keyrings_filter()


def seccomp_filter(security: criapi.SecurityContext, capabilities: int) -> bytes:
    """Compile the container's seccomp profile to BPF; empty for unconfined and privileged containers."""
    profile = security.seccomp_profile
    if security.privileged or profile in ("", "unconfined"):
        return b""
    try:
        if profile == keyrings.NAME:
            return _keyrings_filter()
        if profile == "runtime/default":
            return _default_filter(capabilities)
        path = profile.removeprefix("localhost/")
        return compile_profile(read_profile(path), os.uname().machine, capabilities)
    except ProfileError as error:
        raise RuntimeServiceError(f"seccomp profile {profile!r}: {error}") from error


def command(config: criapi.ContainerConfig, image: ImageFiles) -> list[str]:
    """Return the container's argv: ``command`` replaces the image's entrypoint and cmd, and ``args`` alone replaces
    cmd.
    """
    if config.command:
        arguments = [*config.command, *config.args]
    else:
        entrypoint = [] if image.entrypoint == [""] else image.entrypoint  # how a Dockerfile resets it
        arguments = [*entrypoint, *(config.args or image.cmd)]
    if not arguments:
        raise RuntimeServiceError(f"image {config.image} has no command, and the container names none")
    return arguments


def working_directory(config: criapi.ContainerConfig, image: ImageFiles) -> str:
    """Return the container's working directory, or else the image's, or "". As with runc, it must be absolute."""
    path = config.working_dir or image.working_dir
    if path and not path.startswith("/"):
        raise RuntimeServiceError(
            f"the working directory {path!r} must be an absolute path: set the container's workingDir, "
            "or correct the image"
        )
    return path


def environment(config: criapi.ContainerConfig, image: ImageFiles, hostname: str) -> list[str]:
    """Return the container's ``NAME=value`` entries: the defaults, overridden by the image's, then the container's."""
    values = {"PATH": DEFAULT_PATH, "HOSTNAME": hostname or os.uname().nodename}
    for entry in image.env:
        name, assigned, value = entry.partition("=")
        if assigned:
            values[name] = value
        else:
            values.pop(name, None)
    values.update(config.envs)
    return [f"{name}={value}" for name, value in values.items()]


def _clean(path: str) -> str:
    return os.path.normpath("/" + path.lstrip("/"))


def _mounts(
    config: criapi.ContainerConfig, image: ImageFiles, pod_files: dict[str, str], devices: list[criapi.Device]
) -> tuple[list[Mount], list[str]]:
    """Return the launch spec's ``mounts`` and ``anonymous``. Of two mounts with one target, the later counts."""
    mounted = {_clean(mount.container_path) for mount in config.mounts}
    anonymous = sorted({_clean(path) for path in image.volumes} - {"/", *mounted, *pod_files})
    mounts = [
        _private_mount(source, target, readonly=config.security.readonly_rootfs)
        for target, source in pod_files.items()
        if target not in mounted
    ]
    mounts += [_private_mount("", path, readonly=False) for path in anonymous]
    mounts += [
        Mount(
            source=m.host_path, target=m.container_path, readonly=m.readonly, propagation=m.propagation, volume=m.volume
        )
        for m in config.mounts
    ]
    # Read-only, so that the container cannot change the mode of the node's device. It can still write to it.
    mounts += [_private_mount(d.host_path, d.container_path, readonly=True) for d in devices]
    return list({mount["target"]: mount for mount in mounts}.values()), anonymous


def _private_mount(source: str, target: str, *, readonly: bool) -> Mount:
    return Mount(source=source, target=target, readonly=readonly, propagation="PRIVATE", volume="")


def _split_devices(config: criapi.ContainerConfig, sandbox: Sandbox) -> tuple[list[Device], list[criapi.Device]]:
    """Return the launch spec's ``devices``, and those that have to be mounted instead.

    A device node opens only on the runtime's own ``/dev``, and cannot be created in a user namespace.
    """
    can_create = sandbox.mode == "root" and not sandbox.users
    covers = ["/dev/pts", "/dev/shm", "/dev/mqueue", *(_clean(mount.container_path) for mount in config.mounts)]
    created = []
    mounted = []
    for device in config.devices:
        path = Path(_clean(device.container_path))
        source = Path(device.host_path)
        is_in_own_dev = Path("/dev") in path.parents and not any(map(path.is_relative_to, covers))
        if can_create and is_in_own_dev and (source.is_char_device() or source.is_block_device()):
            created.append(Device(source=device.host_path, name=str(path.relative_to("/dev"))))
        else:
            mounted.append(device)
    return created, mounted


def _image_mounts(config: criapi.ContainerConfig, volumes: dict[str, ImageFiles]) -> dict[str, ImageVolume]:
    images = {}
    for mount in config.mounts:
        if mount.image:
            volume = volumes[mount.container_path]
            images[mount.container_path] = ImageVolume(
                layers=volume.layers, lower=list(volume.lower), path=mount.image_sub_path
            )
    return images


def _capabilities(security: criapi.SecurityContext, devices_limited: bool) -> int:
    capabilities = capability_mask(security.add_capabilities, security.drop_capabilities)
    if security.privileged:
        return ALL
    if not devices_limited:
        capabilities &= ~(1 << CAPABILITIES.index("MKNOD"))  # or it could create and open the host's disk device
    return capabilities


def require_capabilities(security: criapi.SecurityContext, mode: str) -> None:
    """Raise RuntimeServiceError if a container adds a capability by name that the node lacks, as runc does.

    A rootless container has them all, in its user namespace.
    """
    named = [name for name in security.add_capabilities if name.upper() != "ALL"]
    if mode == "user" or security.privileged or not named:
        return
    wanted = capability_mask(named, ["ALL", *security.drop_capabilities])
    if lacking := wanted & ~syscalls.capget():
        names = ", ".join(name for number, name in enumerate(CAPABILITIES) if lacking >> number & 1)
        raise RuntimeServiceError(
            f"unable to apply caps: the node itself lacks {names}: "
            "remove that from capabilities.add, or start the cluster as a user who has it"
        )


def _user(security: criapi.SecurityContext, image: ImageFiles) -> str:
    return (security.run_as_username or image.user) if security.run_as_user is None else str(security.run_as_user)


def container_spec(
    record: ContainerRecord,
    sandbox: Sandbox,
    image: ImageFiles,
    volumes: dict[str, ImageFiles],
    *,
    directory: str,
    cgroups: list[str],
    cgroup_view: list[CgroupMount],
    limit_view: LimitView,
    devices_limited: bool,
    pod_files: dict[str, str],
    hide: list[str],
    surveyed: list[str] | None,
    landlock: list[tuple[str, int]],
    log_limits: criapi.LogLimits,
    target: int | None = None,
    siblings: Sequence[int] = (),
) -> ContainerSpec:
    """Build a container's launch spec.

    ``volumes`` holds the image volumes by mount path, and ``pod_files`` the host paths of the pod's ``/etc`` files.
    """
    config = record.config
    pod = sandbox.config
    security = config.security
    devices, mounted_devices = _split_devices(config, sandbox)
    mounts, anonymous = _mounts(config, image, pod_files, mounted_devices)
    joined = ["user"] if sandbox.users else []
    joined += [kind for kind in pause_spec(sandbox, "")["new"] if kind != "mnt"]
    capabilities = _capabilities(security, devices_limited)
    cwd = working_directory(config, image)
    folder = plain.private_folder(directory)
    is_confined = confinement.applies(security, sandbox)
    readonly_paths = [*security.readonly_paths, *(confinement.readonly_paths(security) if is_confined else ())]
    if is_confined and security.seccomp_profile == keyrings.NAME and not capabilities & _SYS_ADMIN:
        seccomp = _confining_filter()
    elif sandbox.mode != "plain":
        seccomp = seccomp_filter(security, capabilities)
    else:  # a filter needs no_new_privs, as Landlock does; without that, the process has the user's files anyway
        seccomp = _plain_filter(security) if landlock else b""
    return {
        "directory": directory,
        "mode": sandbox.mode,
        "users": sandbox.users,
        "sandbox": sandbox.pid,
        "join": joined,
        "target": target,
        "siblings": list(siblings),
        "new_pid": sandbox.mode != "plain" and pod.pid is NamespaceMode.CONTAINER and not target,
        "shm": "ipc" in joined,
        "cgroups": cgroups,
        "cgroup_view": cgroup_view if cgroups else list(limit_view.hierarchies),
        "node_cgroups": sandbox.mode == "user" or bool(limit_view.covers),
        "layers": image.layers,
        "lower": list(image.lower),
        "programs": list(image.programs),
        "listings": listings_directory(str(Path(directory).parents[1])) if image.programs else "",
        "surveyed": surveyed,
        "hide": hide if image.is_host or image.on_host else [],
        "folder": folder,
        "landlock": landlock,
        "confine_signals": bool(landlock) and pod.pid is NamespaceMode.CONTAINER and not config.target and has_scopes(),
        "mounts": [*mounts, *limit_view.covers],
        "devices": devices,
        "anonymous": anonymous,
        "recursive_readonly": [m.container_path for m in config.mounts if m.recursive_read_only],
        "images": _image_mounts(config, volumes),
        "args": command(config, image),
        "env": environment(config, image, pod.hostname),
        "cwd": plain.working_directory(cwd, folder) if sandbox.mode == "plain" else cwd or "/",
        "user": _user(security, image),
        "group": security.run_as_group,
        "groups": list(security.supplemental_groups),
        "set_groups": sandbox.mode == "root" or (sandbox.mode == "user" and other_users() > 0),
        "high_ids": _high_ids(sandbox),
        "strict_groups": security.strict_groups,
        "capabilities": capabilities,
        "privileged": security.privileged,
        "seccomp": seccomp,
        "denies_keyrings": bool(seccomp) and security.seccomp_profile in (keyrings.NAME, "runtime/default"),
        "masked": [] if security.privileged else list(security.masked_paths),
        "readonly_paths": [] if security.privileged else readonly_paths,
        "no_new_privs": security.no_new_privs or bool(landlock),
        "readonly": security.readonly_rootfs,
        "tty": config.tty,
        "stdin": config.stdin,
        "stdin_once": config.stdin_once,
        "oom_score_adj": config.resources.oom_score_adj,
        "log": record.log_path,
        "log_max_size": log_limits.max_size,
        "log_max_files": log_limits.max_files,
    }


def exec_spec(arguments: list[str], *, tty: bool, stdin: bool = True) -> ExecSpec:
    return {"args": arguments, "tty": tty, "null_stdin": not stdin}
