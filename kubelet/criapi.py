"""The interface between the kubelet and a container runtime, modelled on CRI v1. Upstream: ``k8s.io/cri-api``.

Calls are idempotent where CRI says so (stopping or removing a missing object succeeds), may run concurrently for
different sandboxes, and raise :class:`RuntimeServiceError` on failure. Sandboxes and containers outlive the kubelet,
so a runtime must recover all its state after a restart, including the ``labels`` and ``annotations`` given at
creation.

Times are nanoseconds since the epoch (0 = unknown), memory is in bytes, and CPU is CFS shares, quota and period, as
in CRI.
"""

from collections.abc import AsyncIterator
from dataclasses import dataclass, field, replace
from enum import Enum
from typing import TYPE_CHECKING, Protocol, runtime_checkable

from minik8s.images.errors import RuntimeServiceError

if TYPE_CHECKING:
    import asyncio

#: Upstream's words for a pod with ``hostUsers: false``
NO_USER_NAMESPACES = "can't set `spec.hostUsers: false`, runtime does not support user namespaces"


class NotFound(RuntimeServiceError):
    """No such sandbox, container or image."""


class SandboxState(Enum):
    READY = "SANDBOX_READY"
    NOTREADY = "SANDBOX_NOTREADY"


class ContainerState(Enum):
    CREATED = "CONTAINER_CREATED"
    RUNNING = "CONTAINER_RUNNING"
    EXITED = "CONTAINER_EXITED"
    UNKNOWN = "CONTAINER_UNKNOWN"


class NamespaceMode(Enum):
    POD = "POD"
    CONTAINER = "CONTAINER"
    NODE = "NODE"
    TARGET = "TARGET"


@dataclass(slots=True)
class PodSandboxMetadata:
    name: str
    uid: str
    namespace: str
    attempt: int = 0


@dataclass(slots=True)
class DNSConfig:
    servers: list[str] = field(default_factory=list)
    searches: list[str] = field(default_factory=list)
    options: list[str] = field(default_factory=list)


@dataclass(slots=True)
class PortMapping:
    container_port: int
    host_port: int
    protocol: str = "TCP"
    host_ip: str = ""


#: On the sandbox of a pod that has a user or group above 65535: all of its ids, separated by spaces.
IDS_ANNOTATION = "minik8s.io/sandbox.ids"


@dataclass(slots=True)
class PodSandboxConfig:
    metadata: PodSandboxMetadata
    hostname: str = ""
    log_directory: str = ""
    dns_config: DNSConfig = field(default_factory=DNSConfig)
    port_mappings: list[PortMapping] = field(default_factory=list)
    labels: dict[str, str] = field(default_factory=dict)
    annotations: dict[str, str] = field(default_factory=dict)
    cgroup_parent: str = ""
    network: NamespaceMode = NamespaceMode.POD  # NODE: hostNetwork
    pid: NamespaceMode = NamespaceMode.CONTAINER  # POD: shareProcessNamespace, NODE: hostPID
    ipc: NamespaceMode = NamespaceMode.POD  # NODE: hostIPC
    host_users: bool = True  # False: the pod gets its own user namespace, in which root is unprivileged on the host
    privileged: bool = False  # whether any of its containers is privileged
    sysctls: dict[str, str] = field(default_factory=dict)
    # For all its containers together. Upstream's kubelet sets it on the pod's cgroup; here the runtime does.
    pids_limit: int = 0
    cpu_shares: int = 0  # of the pod's cgroup, from the pod's total CPU request; 0: the sum of its containers'
    cpu_quota: int = 0  # likewise, from its pod-level limits, in microseconds of every 100,000; 0: unlimited
    memory_limit_in_bytes: int = 0


@dataclass(slots=True)
class PodSandbox:
    """An entry of ``list_pod_sandbox``."""

    id: str
    metadata: PodSandboxMetadata
    state: SandboxState
    created_at: int
    labels: dict[str, str]
    annotations: dict[str, str]


@dataclass(slots=True)
class PodSandboxStatus(PodSandbox):
    ips: list[str] = field(default_factory=list)  # the first is the pod's IP; empty with hostNetwork


@dataclass(slots=True)
class Mount:
    container_path: str
    host_path: str
    readonly: bool = False
    propagation: str = "PRIVATE"  # PRIVATE | HOST_TO_CONTAINER | BIDIRECTIONAL
    # With a subPath: the volume that contains host_path. Pods may plant symlinks in it at any time, so the runtime
    # mounts nothing outside it.
    volume: str = ""
    # Instead of host_path: an image to mount read-only, or its subdirectory image_sub_path.
    image: str = ""
    image_sub_path: str = ""
    # Mounts below host_path are read-only too. Requires readonly, PRIVATE propagation and the runtime's support.
    recursive_read_only: bool = False


@dataclass(slots=True)
class Device:
    """A host device to expose in a container. ``permissions`` uses the device cgroup's letters (``rwm``)."""

    container_path: str
    host_path: str
    permissions: str = "rwm"


@dataclass(slots=True)
class LinuxResources:
    cpu_period: int = 0
    cpu_quota: int = 0
    cpu_shares: int = 0
    memory_limit_in_bytes: int = 0
    oom_score_adj: int = 0
    pids_limit: int = 0
    cpuset_cpus: str = ""  # 0-3,7
    hugepage_limits: dict[str, int] = field(default_factory=dict)  # size of pages (2MB) -> bytes

    def updated(self, by: LinuxResources) -> LinuxResources:
        """Return a copy with the non-zero fields of ``by`` applied."""
        return replace(self, **{name: value for name in self.__slots__ if (value := getattr(by, name))})


# Upstream's lists (pkg/securitycontext): paths that expose or change host-wide state.
MASKED_PATHS = (
    "/proc/asound",
    "/proc/acpi",
    "/proc/interrupts",
    "/proc/kcore",
    "/proc/keys",
    "/proc/latency_stats",
    "/proc/timer_list",
    "/proc/timer_stats",
    "/proc/sched_debug",
    "/proc/scsi",
    "/sys/firmware",
    "/sys/devices/virtual/powercap",
)
READONLY_PATHS = ("/proc/bus", "/proc/fs", "/proc/irq", "/proc/sys", "/proc/sysrq-trigger")


@dataclass(slots=True)
class SecurityContext:
    privileged: bool = False
    run_as_user: int | None = None
    run_as_group: int | None = None
    run_as_username: str = ""
    supplemental_groups: list[int] = field(default_factory=list)
    strict_groups: bool = False  # SupplementalGroupsPolicy Strict: ignore the image's /etc/group
    readonly_rootfs: bool = False
    add_capabilities: list[str] = field(default_factory=list)
    drop_capabilities: list[str] = field(default_factory=list)
    no_new_privs: bool = False
    seccomp_profile: str = ""  # runtime/default | keyrings/denied | unconfined (also "") | localhost/<absolute path>
    apparmor_profile: str = ""
    masked_paths: list[str] = field(default_factory=lambda: list(MASKED_PATHS))  # ignored for privileged containers
    readonly_paths: list[str] = field(default_factory=lambda: list(READONLY_PATHS))


@dataclass(slots=True)
class ContainerMetadata:
    name: str
    attempt: int = 0


@dataclass(slots=True)
class ContainerConfig:
    metadata: ContainerMetadata
    image: str  # what the pod asked for; resolved by the runtime to what pull_image or image_status gave
    command: list[str] = field(default_factory=list)  # overrides the image's entrypoint when not empty
    args: list[str] = field(default_factory=list)
    working_dir: str = ""
    envs: list[tuple[str, str]] = field(default_factory=list)
    mounts: list[Mount] = field(default_factory=list)
    devices: list[Device] = field(default_factory=list)
    cdi_devices: list[str] = field(default_factory=list)  # vendor/class=device, resolved through CDI spec files
    labels: dict[str, str] = field(default_factory=dict)
    annotations: dict[str, str] = field(default_factory=dict)
    log_path: str = ""  # relative to the sandbox's log_directory; CRI log format, whatever the runtime
    stdin: bool = False
    stdin_once: bool = False
    tty: bool = False
    resources: LinuxResources = field(default_factory=LinuxResources)
    security: SecurityContext = field(default_factory=SecurityContext)
    stop_signal: str = ""
    target: str = ""  # the id of a container of the pod whose processes it shares (NamespaceMode TARGET)


@dataclass(slots=True)
class Container:
    """An entry of ``list_containers``."""

    id: str
    pod_sandbox_id: str
    metadata: ContainerMetadata
    image: str
    image_ref: str
    state: ContainerState
    created_at: int
    labels: dict[str, str]
    annotations: dict[str, str]


@dataclass(frozen=True, slots=True)
class ContainerUser:
    """The identity with which a container's first process started, in the container's user namespace."""

    uid: int
    gid: int
    supplemental_groups: tuple[int, ...] = ()


@dataclass(slots=True)
class ContainerStatus(Container):
    started_at: int = 0
    finished_at: int = 0
    exit_code: int = 0
    reason: str = ""  # "Completed", "Error", "OOMKilled", "ContainerCannotRun", "StartError" ...
    message: str = ""
    log_path: str = ""  # absolute
    mounts: list[Mount] = field(default_factory=list)
    user: ContainerUser | None = None  # None if the runtime does not report it
    ended_by: str = ""  # not the CRI's: the kubelet's cache adds it (apimachinery.endedby)


@dataclass(frozen=True, slots=True)
class LogLimits:
    """The maximum size of a container's log file, and the number of files to keep.

    The runtime writes the log and therefore also rotates it: the kubelet calls no ``ReopenContainerLog``.
    """

    max_size: int = 10 << 20  # bytes
    max_files: int = 5


@dataclass(slots=True)
class Image:
    id: str
    repo_tags: list[str]
    repo_digests: list[str]
    size: int
    user: str = ""  # the image's USER, for runAsNonRoot
    pinned: bool = False  # not to be collected as garbage


@dataclass(slots=True)
class ContainerStats:
    id: str
    name: str
    timestamp: int
    cpu_usage_nano_seconds: int
    memory_working_set_bytes: int  # usage minus inactive file cache
    memory_usage_bytes: int = 0  # 0: not known
    memory_rss_bytes: int = 0
    processes: int = 0
    writable_layer: str = ""  # the writable layer's directory, if the runtime has one per container
    layer_in_memory: tuple[int, int] | None = None  # its bytes and inodes, if it is in a tmpfs instead


@dataclass(slots=True)
class ContainerEvent:
    """A notification that a container or sandbox changed state and should be inspected again."""

    pod_sandbox_id: str
    container_id: str
    type: str  # CONTAINER_CREATED_EVENT | CONTAINER_STARTED_EVENT | CONTAINER_STOPPED_EVENT | CONTAINER_DELETED_EVENT


@runtime_checkable
class ProcessLookup(Protocol):
    """A runtime whose containers are processes on this machine, which the kubelet can then measure as cAdvisor does."""

    async def container_pid(self, container_id: str) -> int:
        """Return the pid of a container's main process; 0 if it is not running. Raises RuntimeServiceError."""
        ...


class ExecSession(Protocol):
    """A running exec or attach: raw bytes, so that the kubelet's server can speak WebSocket or SPDY over it."""

    async def write_stdin(self, data: bytes) -> None: ...
    async def close_stdin(self) -> None: ...
    def output(self) -> AsyncIterator[tuple[int, bytes]]:
        """Yield ``(1, stdout bytes)`` and ``(2, stderr bytes)`` until both close. A TTY has only stream 1."""
        ...

    async def resize(self, width: int, height: int) -> None: ...
    async def wait(self) -> int:
        """Wait for the process to exit and return its exit code."""
        ...

    async def kill(self) -> None: ...


class RuntimeService(Protocol):
    """Manages pod sandboxes and containers: CRI's ``runtime.v1.RuntimeService``."""

    async def start(self) -> None:
        """Connect to the runtime and adopt the sandboxes and containers of a previous kubelet."""
        ...

    async def close(self) -> None:
        """Close connections; sandboxes and containers keep running."""
        ...

    async def version(self) -> tuple[str, str]:
        """Return ``(runtime name, version)``, for ``node.status.nodeInfo.containerRuntimeVersion``."""
        ...

    async def status(self) -> dict[str, tuple[bool, str]]:
        """Return the ``RuntimeReady`` and ``NetworkReady`` conditions, each as ``(status, message)``."""
        ...

    async def update_runtime_config(self, pod_cidr: str) -> None:
        """Set up the pod network for the node's podCIDR."""
        ...

    async def run_pod_sandbox(self, config: PodSandboxConfig) -> str: ...
    async def stop_pod_sandbox(self, pod_sandbox_id: str) -> None:
        """Kill the sandbox's remaining containers and tear down its network."""
        ...

    async def remove_pod_sandbox(self, pod_sandbox_id: str) -> None: ...
    async def pod_sandbox_status(self, pod_sandbox_id: str) -> PodSandboxStatus: ...
    async def list_pod_sandbox(self) -> list[PodSandbox]: ...

    async def create_container(
        self, pod_sandbox_id: str, config: ContainerConfig, sandbox_config: PodSandboxConfig
    ) -> str: ...
    async def start_container(self, container_id: str) -> None: ...
    async def stop_container(self, container_id: str, timeout: float) -> None:
        """Send the container its stop signal, then SIGKILL after ``timeout`` seconds. Return once it has exited."""
        ...

    async def remove_container(self, container_id: str) -> None: ...
    async def list_containers(self) -> list[Container]: ...
    async def container_status(self, container_id: str) -> ContainerStatus: ...
    async def update_container_resources(self, container_id: str, resources: LinuxResources) -> None: ...
    async def exec_sync(self, container_id: str, command: list[str], timeout: float) -> tuple[bytes, bytes, int]:
        """Run a command in a container and return ``(stdout, stderr, exit code)``, at most 16 MiB per stream.

        Raises ``TimeoutError`` after ``timeout`` seconds (0: no limit).
        """

    async def exec(self, container_id: str, command: list[str], *, stdin: bool, tty: bool) -> ExecSession: ...
    async def attach(self, container_id: str, *, stdin: bool, tty: bool) -> ExecSession: ...
    async def port_forward(self, pod_sandbox_id: str, port: int) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        """Open a TCP connection to a port in the sandbox's network namespace."""

    async def list_container_stats(self) -> list[ContainerStats]: ...
    def events(self) -> AsyncIterator[ContainerEvent]:
        """Yield container and sandbox events (``GetContainerEvents``) until the runtime is closed."""


@dataclass(frozen=True, slots=True)
class RuntimeFeatures:
    """A runtime's optional features: CRI's ``RuntimeFeatures``, and the default handler's features."""

    recursive_read_only_mounts: bool = False
    user_namespaces: bool = False
    supplemental_groups_policy: bool = False
    # CRI has no fields for what a runtime lacks without root.
    unenforced_limits: tuple[str, ...] = ()  # of "cpu" and "memory"
    mounts_volumes: bool = True
    confines_files: bool = True  # a container cannot use the machine's files as its own
    has_one_user: bool = False  # it has no subordinate ids
    # Nor for limits that need a cgroup of the pod's own.
    unenforced_pod_limits: tuple[str, ...] = ()  # of "cpu", "memory" and "pids"
    limits_container_pids: bool = False  # each container gets the pod's limit on processes
    limits_huge_pages: bool = True


@runtime_checkable
class ReportsFeatures(Protocol):
    """A :class:`RuntimeService` that reports its optional features; any other is taken to have none."""

    async def features(self) -> RuntimeFeatures:
        """Return the optional features. Called once, between ``start()`` and the first pod, so it must be fast."""
        ...


class ImageService(Protocol):
    """Manages images, named as users write them: CRI's ``runtime.v1.ImageService``."""

    async def list_images(self) -> list[Image]: ...
    async def image_status(self, image: str) -> Image | None: ...
    async def pull_image(self, image: str, auth: dict[str, str] | None = None) -> str:
        """Pull an image and return its id or digest. ``auth`` holds a username and password from imagePullSecrets."""
        ...

    async def remove_image(self, image: str) -> None: ...
