"""The paths of the kubelet's files under ``--root-dir``. The runtime keeps its own state next to them."""

from pathlib import Path

from minik8s.apimachinery import v1
from minik8s.kubelet.container.labels import POD_NAME, POD_NAMESPACE, container_name, pod_uid, restart_count
from minik8s.kubelet.criapi import Container

#: The kubelet's root directory as drivers and agents name it in hostPath volumes, wherever it really is.
PUBLIC_ROOT = "/var/lib/kubelet"
#: Likewise, the directory that holds ``pods`` and ``containers``.
PUBLIC_LOGS = "/var/log"
# Directories that every upstream kubelet has, and that node agents mount with the hostPath type Directory.
_STANDARD = ("plugins", "plugins_registry", "device-plugins", "pod-resources")


class Layout:
    """The paths under ``root``. Without ``on_disk``, as on a hollow node, nothing is read or written."""

    def __init__(self, root: str, *, on_disk: bool = True) -> None:
        self.on_disk = on_disk
        self.root = Path(root).resolve() if on_disk else Path(root)
        self.pods = self.root / "pods"
        self.logs = self.root / "logs" / "pods"
        self.log_links = self.root / "logs" / "containers"
        self.host_paths = self.root / "host-paths"  # hostPath volumes that cannot be created on the machine
        self.cni_files = self.root / "cni-files"  # network plugins' files, if the node shares its machine
        self.plugin_sockets = self.root / "plugins_registry"  # plugin registration sockets
        self.csi = self.root / "plugins" / "kubernetes.io" / "csi"  # staged CSI volumes
        self.devices = self.root / "dra_manager_state"  # the checkpoint of prepared DRA claims
        self.device_plugins = self.root / "device-plugins"  # their sockets, and the kubelet's
        self.device_allocations = self.root / "device_manager_state"  # the checkpoint of their devices
        self.pod_resources_socket = self.root / "pod-resources" / "kubelet.sock"
        self.volume_owners = self.root / "volume_owner_state"  # who wrote to volumes, without subordinate ids
        self.shutdown_socket = self.root / "shutdown.sock"  # where mk8s down asks for the pods to be stopped
        self.ready_containers = self.root / "ready_containers"  # those of the ready pods, when the node last stopped
        self.cri_socket = self.root / "cri.sock"  # where crictl reaches the native runtime
        self.seccomp = self.root / "seccomp"  # localhostProfile files, installed by the administrator

    def make(self) -> None:
        for path in (self.root, self.pods, *(self.root / name for name in _STANDARD)):
            path.mkdir(mode=0o750, parents=True, exist_ok=True)
        for path in (self.logs, self.log_links):
            path.mkdir(mode=0o755, parents=True, exist_ok=True)

    def pod(self, uid: str) -> Path:
        return self.pods / uid

    def volumes(self, uid: str) -> Path:
        return self.pods / uid / "volumes"

    def volume(self, uid: str, plugin: str, name: str) -> Path:
        return self.volumes(uid) / f"kubernetes.io~{plugin}" / name

    def container(self, uid: str, name: str) -> Path:
        """Return the directory that holds a container's termination messages."""
        return self.pods / uid / "containers" / name

    def etc_hosts(self, uid: str) -> Path:
        return self.pods / uid / "etc-hosts"

    def pod_logs(self, namespace: str, name: str, uid: str) -> Path:
        return self.logs / f"{namespace}_{name}_{uid}"

    def termination_message(self, uid: str, name: str, attempt: int) -> Path:
        return self.container(uid, name) / str(attempt)

    def log_of(self, container: Container) -> Path:
        """Return the log file of a container that the runtime still has."""
        labels = container.labels
        folder = self.pod_logs(labels[POD_NAMESPACE], labels[POD_NAME], pod_uid(container))
        return folder / log_path(container_name(container), restart_count(container))

    def logs_of_runs(self, pod: v1.Pod, container: str) -> dict[int, Path]:
        """Return the log files of all instances of a container, keyed by restart count, including instances that the
        runtime no longer has.
        """
        if not self.on_disk:
            return {}
        meta = pod["metadata"]
        folder = self.pod_logs(meta["namespace"], meta["name"], meta["uid"]) / container
        return {int(path.stem): path for path in folder.glob("*.log") if path.stem.isdecimal()}


def log_path(container: str, attempt: int) -> str:
    """Return a container's log path relative to its pod's log directory."""
    return f"{container}/{attempt}.log"
