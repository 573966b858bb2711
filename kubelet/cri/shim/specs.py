"""The launch specs, from which the shim starts a container, an exec or a pause process. Upstream: runc's ``Config``.

They are dicts of builtin types, because they are sent with ``marshal``. The shim's modules import this one only for
the type check: ``typing`` would cost every monitor memory.

A kubelet sends a container's spec only to its own spawner, but an :class:`ExecSpec` also to the monitors that the
previous release has started. So that one's keys cannot change.
"""

from typing import NotRequired, TypedDict

from .identity import Ids


class Mount(TypedDict):
    source: str  # on the node; empty for an anonymous volume
    target: str
    readonly: bool
    propagation: str  # PRIVATE, HOST_TO_CONTAINER or BIDIRECTIONAL
    volume: str  # if not empty, a directory that the source may not leave


class Device(TypedDict):
    source: str  # the node's device
    name: str  # below /dev


class Layers(TypedDict):
    layers: str  # the directory that holds image layers
    lower: list[str]  # an image's layers in it, the top one first


class ImageVolume(Layers):
    path: str  # in the image; empty for all of it


class CgroupMount(TypedDict):
    name: str  # below /sys/fs/cgroup
    type: str  # cgroup or cgroup2
    options: str


class OverlaySpec(Layers):
    """What it takes to mount an image with a writable layer."""

    directory: str  # the container's state directory
    mode: str  # root, user (rootless, in a user namespace) or plain (no namespaces at all)
    users: int  # the host's uid of the pod's root; other than 0 with ``hostUsers: false``
    capabilities: int  # a bit mask


class ContainerSpec(OverlaySpec):
    # Namespaces and cgroups
    sandbox: int  # the pid of the pause process
    join: list[str]  # its namespaces to join
    target: int | None  # the pid of the process whose PID namespace to join
    siblings: list[int]  # the pids of the pod's other running containers
    new_pid: bool  # whether to create a PID namespace
    shm: bool  # whether the pod has its own /dev/shm
    cgroups: list[str]  # the directories to join
    cgroup_view: list[CgroupMount]  # the hierarchies to mount, in a cgroup namespace of its own unless privileged
    node_cgroups: bool  # whether it sees the node's hierarchies if there are none of those

    # Files
    programs: list[str]  # the host's directories, such as /usr, that are mounted as part of the image
    listings: str  # the directory for what is known of their private files
    surveyed: list[str] | None  # without root, the private files in the distribution's directories, if they are known
    hide: list[str]  # paths to hide from the container
    mounts: list[Mount]
    images: dict[str, ImageVolume]  # the mounts that are image volumes, by target
    anonymous: list[str]  # the targets that come from the image's VOLUME instructions
    recursive_readonly: list[str]  # the targets whose submounts are read-only too
    devices: list[Device]  # the device nodes to create
    masked: list[str]
    readonly_paths: list[str]
    readonly: bool  # whether the root is

    # A plain process
    folder: str  # its home and temporary directory
    landlock: list[tuple[str, int]]  # each path that it may use, with the rights; empty if it is not confined
    confine_signals: bool  # whether it may signal only its own container

    # The user
    user: str  # a name, a uid or USER:GROUP
    group: int | None  # runAsGroup
    groups: list[int]
    strict_groups: bool  # whether to leave out the user's groups in the image
    high_ids: list[int]  # as in PauseSpec
    set_groups: bool  # whether more than one id is available. If not, see singleuser

    # The process
    args: list[str]
    env: list[str]
    cwd: str
    privileged: bool
    seccomp: bytes  # the compiled BPF filter; empty for none
    denies_keyrings: NotRequired[bool]  # whether that filter is known to
    no_new_privs: bool
    oom_score_adj: int
    tty: bool
    stdin: bool
    stdin_once: bool
    log: str  # the path of the log file
    log_max_size: int
    log_max_files: int

    # Added in the shim
    ownerless: NotRequired[str]  # the path of the user namespace for programs.disown
    peers: NotRequired[dict[str, int]]  # a rootless container's Bidirectional volumes, as detached mounts
    ids: NotRequired[Ids]  # the user's, as the container's start has resolved them
    null_stdin: NotRequired[bool]  # from an ExecSpec


class ExecSpec(TypedDict):
    """The keys of a container's spec that an exec overrides."""

    args: list[str]
    tty: bool
    null_stdin: bool  # whether it has no input


class PauseSpec(TypedDict):
    new: list[str]  # the namespaces to create
    users: bool  # whether the pod has its own user namespace
    other_users: int  # the number of subordinate ids of a rootless cluster
    high_ids: list[int]  # the ids above 65535 that the pod's user namespace maps all the same
    node_users: bool  # whether the pod stays in the user namespace of that cluster
    network_users: bool  # whether, without subordinate ids, it joins the one that owns the node's network
    hostname: str
    shm_size: int  # of /dev/shm, in bytes; 0 for none
    default_sysctls: dict[str, str]  # to set where possible, by their paths below /proc/sys
    sysctls: dict[str, str]  # the pod's, which must succeed
    program: bytes  # the pause executable
    seccomp: bytes  # its compiled filter
    mark: str  # by which ``mk8s down`` finds the process
