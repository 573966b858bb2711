"""The kubelet's flags, with upstream's names."""

import posixpath
import re
import socket
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Self, override

from minik8s.apimachinery import names, quantity, v1
from minik8s.componentbase.flags import flag, parse, parts, period, several
from minik8s.componentbase.options import Connecting, Logging, TlsOptions, outgoing_address
from minik8s.componentbase.upstream import fields
from minik8s.kubelet.cm.cpus import cpuset
from minik8s.kubelet.network.localregistry import Address, read_address
from minik8s.kubelet.sysctls import Allowlist
from minik8s.kubelet.thresholds import SIGNALS, Threshold, default_hard
from minik8s.kubelet.volumes.hostpath import NodeMount
from minik8s.util.formats.duration import parse_seconds

#: In a KubeletConfiguration, these start at its file.
_PATH_FLAGS = ("pod-manifest-path", "client-ca-file", "tls-cert-file", "tls-private-key-file", "resolv-conf")
_MOUNT = re.compile(r"(/[^=]*)=(/.*?)(:ro)?")
_TAINT = re.compile(r"([^=:]+)(?:=([^:]*))?:(NoSchedule|PreferNoSchedule|NoExecute)")


def _node_name(text: str) -> str:
    name = (text or socket.gethostname()).lower()
    if errors := names.dns1123_subdomain(name):
        raise ValueError(f"{name!r}: {errors[0]}")
    return name


def _addresses(text: str) -> list[str]:
    return list(parts(text)) or [outgoing_address()]


def _labels(text: str) -> dict[str, str]:
    labels = {}
    for part in parts(text):
        key, equals, value = part.partition("=")
        errors = names.qualified_name(key) or names.label_value(value)
        if not equals or errors:
            raise ValueError(f"{part!r}: {errors[0] if errors else 'want key=value'}")
        labels[key] = value
    return labels


def _taints(text: str) -> list[v1.Taint]:
    return [_taint(part) for part in parts(text)]


def _taint(text: str) -> v1.Taint:
    match = _TAINT.fullmatch(text)
    if not match:
        raise ValueError(f"{text!r}: want key=value:NoSchedule, PreferNoSchedule or NoExecute")
    taint: v1.Taint = {"key": match[1], "effect": match[3]}
    return {**taint, "value": match[2]} if match[2] else taint


def _capacity(text: str) -> dict[str, int]:
    """Parse ``cpu=4,memory=8Gi`` into whole CPUs and bytes."""
    capacity = {}
    for part in parts(text):
        name, _, amount = part.partition("=")
        if name not in ("cpu", "memory") or quantity.value(amount) < 1:
            raise ValueError(f"{part!r}: want cpu=4 or memory=8Gi")
        capacity[name] = quantity.value(amount)
    return capacity


def _reservation(text: str) -> dict[str, int]:
    """Parse ``cpu=500m,memory=1Gi`` into millicores and bytes."""
    reserved = {}
    for part in parts(text):
        name, _, amount = (word.strip() for word in part.partition("="))
        if name == "pid":
            raise ValueError(f"not supported: {part}; use --pod-max-pids instead")
        if name not in ("cpu", "memory", "ephemeral-storage") or quantity.milli(amount) < 0:
            raise ValueError(f"{part!r}: want cpu=500m, memory=1Gi or ephemeral-storage=1Gi")
        reserved[name] = quantity.milli(amount) if name == "cpu" else quantity.value(amount)
    return reserved


def parse_node_mounts(text: str) -> list[NodeMount]:
    mounts = []
    for part in parts(text):
        match = _MOUNT.fullmatch(part)
        if not match:
            raise ValueError(f"{part!r}: want /path/of/the/node=/path/of/the/machine, followed by :ro if read-only")
        mounts.append(NodeMount(posixpath.normpath(match[1]), match[2], bool(match[3])))
    return mounts


def _sysctls(text: str) -> Allowlist:
    return Allowlist(parts(text))


def _headers(text: str) -> list[tuple[str, str]]:
    headers = []
    for part in parts(text):
        name, colon, value = part.partition(":")
        if not colon or names.http_header_name(name.strip()):
            raise ValueError(f"{part!r}: want Name:value")
        headers.append((name.strip(), value.strip()))
    return headers


def _grace_periods(text: str) -> dict[str, float]:
    return {signal: parse_seconds(amount) for signal, amount in _signal_pairs(text)}


def _amounts(text: str) -> dict[str, str]:
    return {signal: _quantity_or_percentage(amount) for signal, amount in _signal_pairs(text)}


def _signal_pairs(text: str) -> list[tuple[str, str]]:
    pairs = []
    for part in parts(text):
        signal, equals, amount = part.partition("=")
        if not equals:
            raise ValueError(f"{part!r}: want signal=amount")
        pairs.append((_signal(signal), amount))
    return pairs


def _signal(name: str) -> str:
    if name not in SIGNALS:
        raise ValueError(f"{name!r}: want one of {', '.join(SIGNALS)}")
    return name


def _quantity_or_percentage(amount: str) -> str:
    if amount.endswith("%"):
        if not 0 <= float(amount[:-1]) <= 100:
            raise ValueError(f"{amount!r}: want 0% to 100%")
    else:
        quantity.parse(amount)
    return amount


def _by_priority(text: str) -> dict[int, int]:
    periods = {}
    for part in parts(text):
        priority, equals, seconds = part.partition("=")
        if not equals or int(seconds) < 0:
            raise ValueError(f"{part!r}: want priority=seconds")
        periods[int(priority)] = int(seconds)
    return periods


def _thresholds(text: str) -> dict[str, str]:
    thresholds = {}
    for part in parts(text):
        signal, less, amount = part.partition("<")
        if not less:
            raise ValueError(f"{part!r}: want signal<amount")
        thresholds[_signal(signal)] = _quantity_or_percentage(amount)
    return thresholds


@dataclass(frozen=True, kw_only=True)
class Options(Connecting, TlsOptions, Logging):
    """The kubelet's configuration. Each field is a flag; ``__post_init__`` rejects invalid combinations."""

    kubeconfig: str = flag("", "kubeconfig file for the API server", required=True)
    network_kubeconfig: str = flag(
        "", "kubeconfig that may watch all Nodes and NetworkPolicies; defaults to network.conf beside --kubeconfig"
    )
    network_policies_enforced: bool = flag(
        True, "false to start a pod that a NetworkPolicy selects without waiting for the proxy's rules"
    )
    node_name: str = flag("", "name of the Node; defaults to the hostname", name="hostname-override", read=_node_name)
    node_ips: list[str] = flag("", "IP addresses of the node; detected by default", name="node-ip", read=_addresses)
    address: str = flag("0.0.0.0", "address that the kubelet's server listens on")
    port: int = flag(10250, "port that the kubelet's server listens on")
    healthz_bind_address: str = flag("127.0.0.1", "address of --healthz-port")
    healthz_port: int = flag(0, "additional port that serves /healthz by plain HTTP; 0 for none")
    root_dir: str = flag("/var/lib/kubelet", "directory for pod volumes, logs and runtime state")
    runtime_endpoint: str = flag(
        "native://",
        "native://, unix:///var/run/docker.sock, or a CRI runtime's such as unix:///run/containerd/containerd.sock",
        name="container-runtime-endpoint",
    )
    pod_infra_container_image: str = flag("", "image of Docker sandboxes")
    image_dir: str = flag("", "image store of the native runtime; defaults to a directory next to --root-dir")
    machine_registries: tuple[str, ...] = several(
        "", "registries, such as localhost:5000, to reach from the machine's network instead of the node's"
    )
    local_registry: Address | None = flag(
        "",
        "name at which the node and its pods reach the cluster's registry, such as localhost:5111",
        read=read_address,
    )
    local_registry_server: Address | None = flag("", "address at which that registry listens", read=read_address)
    pod_cidr: str = flag("", "CIDR of this node's pods; defaults to the Node's podCIDR")
    cluster_cidr: str = flag("", "CIDR of all pods; traffic that leaves it is masqueraded")
    cni_conf_dir: str = flag("", "directory of CNI configurations; empty selects the built-in pod network")
    disable_default_cni: bool = flag(
        False, "leave the pod network, with its routes and masquerading, to a plugin in the node's /etc/cni/net.d"
    )
    cni_bin_dir: tuple[str, ...] = several("/opt/cni/bin,/usr/lib/cni", "directories of CNI plugin binaries")
    cluster_dns: tuple[str, ...] = several("", "addresses of the cluster's DNS server")
    cluster_domain: str = flag("cluster.local", "the cluster's DNS domain")
    resolv_conf: str = flag("/etc/resolv.conf", "the host's resolver configuration")
    node_labels: dict[str, str] = flag("", "labels to register the Node with: key=value,...", read=_labels)
    taints: list[v1.Taint] = flag(
        "", "taints to register the Node with: key=value:effect,...", name="register-with-taints", read=_taints
    )
    capacity: dict[str, int] = flag(
        "",
        "capacity to report instead of the machine's: cpu=4,memory=8Gi",
        name="node-capacity",
        read=_capacity,
    )
    shares_volumes: bool = flag(
        False, "mount ReadWriteMany volumes of the nodes whose --root-dir lies beside this one's, and offer them ours"
    )
    node_mounts: list[NodeMount] = flag(
        "", "hostPath mappings from node path to machine path: /data=/home/me/data,...", read=parse_node_mounts
    )
    host_paths: str = flag(
        "machine",
        "whose files a hostPath outside --node-mounts names; formerly-machine is like node, but refuses to start a "
        "path empty that the machine has",
        choices=("machine", "node", "formerly-machine"),
    )
    cpu_manager_policy: str = flag(
        "none",
        "static: give exclusive CPUs to containers of Guaranteed pods that request whole CPUs",
        choices=("none", "static"),
    )
    reserved_cpus: frozenset[int] = flag(
        "", "CPUs, such as 0-1,7, that are neither allocatable nor assigned exclusively", read=cpuset.parse
    )
    system_reserved: dict[str, int] = flag(
        "", "resources of the system, which are not allocatable: cpu=500m,memory=1Gi,...", read=_reservation
    )
    kube_reserved: dict[str, int] = flag("", "the same for Kubernetes' components", read=_reservation)
    max_pods: int = flag(110, "maximum number of pods on this node")
    pod_max_pids: int = flag(-1, "maximum number of processes per pod; -1 means unlimited", sign="any")
    seccomp_default: bool | None = flag(
        None,
        "RuntimeDefault for containers that name no seccomp profile; false: Unconfined; unset: deny only the keyrings",
    )
    tls_cert_file: str = flag("", "certificate of the kubelet's server")
    tls_private_key_file: str = flag("", "private key of the kubelet's server")
    cert_dir: str = flag(
        "", "directory with kubelet.crt and kubelet.key, self-signed if missing; ROOT-DIR/pki if other flags need TLS"
    )
    client_ca_file: str = flag("", "CA bundle that verifies client certificates")
    anonymous_auth: bool = flag(False, "accept requests without credentials as system:anonymous")
    token_webhook: bool = flag(True, "authenticate bearer tokens with TokenReview", name="authentication-token-webhook")
    authorization_mode: str = flag(
        "Webhook",
        "Webhook authorizes requests with SubjectAccessReview; AlwaysAllow allows all",
        choices=("Webhook", "AlwaysAllow"),
    )
    pod_manifest_path: str = flag("", "static pod manifest, or a directory of them")
    file_check_frequency: float = period(
        "20s", "interval between reads of --pod-manifest-path, in addition to change events", sign="positive"
    )
    manifest_url: str = flag("", "URL of a static pod manifest")
    manifest_url_header: list[tuple[str, str]] = flag(
        "", "HTTP headers for --manifest-url: Name:value,...", read=_headers
    )
    http_check_frequency: float = period("20s", "interval between fetches of --manifest-url", sign="positive")
    status_update_frequency: float = period(
        "10s", "interval between computations of the node status", name="node-status-update-frequency", sign="positive"
    )
    sysctls: Allowlist = flag(
        "",
        "sysctls that pods may set besides the safe ones: names, or prefixes ending in *",
        name="allowed-unsafe-sysctls",
        read=_sysctls,
    )
    eviction_hard: dict[str, str] = flag(
        default_hard(),
        "thresholds below which pods are evicted immediately; the default asks for at most 2Gi and 100k inodes",
        read=_thresholds,
    )
    eviction_soft: dict[str, str] = flag(
        "", "thresholds below which pods are evicted after a grace period", read=_thresholds
    )
    eviction_soft_grace_period: dict[str, float] = flag(
        "", "grace periods of the soft thresholds: memory.available=1m30s,...", read=_grace_periods
    )
    eviction_max_pod_grace_period: int = flag(
        0, "maximum termination grace, in seconds, for soft evictions", sign="any"
    )
    eviction_minimum_reclaim: dict[str, str] = flag(
        "", "amount to reclaim beyond a threshold before pressure ends: memory.available=100Mi,...", read=_amounts
    )
    eviction_pressure_transition_period: float = period(
        "5m", "how long a pressure condition stays true after the pressure ends"
    )
    image_gc_high_threshold: int = flag(
        100, "disk usage percentage at which unused images are removed; 100: only when the disk is full. Upstream: 85"
    )
    image_gc_low_threshold: int = flag(80, "disk usage percentage that image garbage collection frees down to")
    minimum_image_ttl_duration: float = period("2m", "minimum age of an image before garbage collection")
    housekeeping_interval: float = period(
        "10s", "interval between checks of eviction thresholds and storage limits", sign="positive"
    )
    shutdown_grace_period: float = period(
        "0s", "how long to delay the machine's shutdown for pods to terminate; 0 disables it"
    )
    shutdown_grace_period_critical_pods: float = period(
        "0s", "part of --shutdown-grace-period reserved for critical pods"
    )
    shutdown_grace_period_by_pod_priority: dict[int, int] = flag(
        "",
        "shutdown grace seconds by minimum priority, instead of the two other flags: 0=60,100000=10",
        read=_by_priority,
    )
    log_max_size: int = flag(
        "10Mi",
        "size at which a container's log file is rotated",
        name="container-log-max-size",
        read=quantity.value,
        sign="positive",
    )
    log_max_files: int = flag(5, "maximum number of log files per container", name="container-log-max-files")
    #: The fields whose flags were set.
    given: frozenset[str] = frozenset()

    @override
    def __post_init__(self) -> None:
        super().__post_init__()
        if bool(self.tls_cert_file) != bool(self.tls_private_key_file):
            raise ValueError("--tls-cert-file and --tls-private-key-file must be given together")
        if self.manifest_url and not self.manifest_url.startswith(("http://", "https://")):
            raise ValueError("--manifest-url must begin with http:// or https://")
        if missing := self.eviction_soft.keys() - self.eviction_soft_grace_period.keys():
            raise ValueError(f"--eviction-soft-grace-period must be given for {min(missing)}")
        if not 0 <= self.image_gc_low_threshold < self.image_gc_high_threshold <= 100:
            raise ValueError("--image-gc-low-threshold must be below --image-gc-high-threshold, and both from 0 to 100")
        if self.cpu_manager_policy == "static" and not (self.reserved_cpus or self.reserved.get("cpu")):
            raise ValueError("--cpu-manager-policy=static needs --reserved-cpus, or cpu in --kube-reserved")
        if self.shutdown_grace_period_critical_pods > self.shutdown_grace_period:
            raise ValueError("--shutdown-grace-period-critical-pods must be <= --shutdown-grace-period")
        if self.shutdown_grace_period and self.shutdown_grace_period_by_pod_priority:
            raise ValueError(
                "--shutdown-grace-period and --shutdown-grace-period-by-pod-priority are mutually exclusive"
            )
        if self.log_max_files < 2:
            raise ValueError("--container-log-max-files must be 2 or more")

    @property
    def network_credential(self) -> str:
        """The path of the kubeconfig for the routes to other nodes, or empty if there is none."""
        default = Path(self.kubeconfig).parent / "network.conf"
        return self.network_kubeconfig or (str(default) if default.exists() else "")

    @property
    def reserved(self) -> dict[str, int]:
        """The sum of both reservations, in millicores and bytes. As upstream, ``--reserved-cpus`` replaces its CPU."""
        names = {*self.system_reserved, *self.kube_reserved}
        if self.reserved_cpus:
            names.discard("cpu")
        return {name: self.system_reserved.get(name, 0) + self.kube_reserved.get(name, 0) for name in names}

    def for_disk(self, size: int, inodes: int) -> Self:
        """Return the options with the default thresholds for a disk of this many bytes and inodes, if none are set."""
        if "eviction_hard" in self.given:
            return self
        return replace(self, eviction_hard=_thresholds(default_hard(size, inodes)))

    @property
    def thresholds(self) -> list[Threshold]:
        """The hard and soft eviction thresholds."""
        reclaim = self.eviction_minimum_reclaim
        graces = self.eviction_soft_grace_period
        hard = [
            Threshold(signal, amount, None, reclaim.get(signal, "0")) for signal, amount in self.eviction_hard.items()
        ]
        soft = [Threshold(s, amount, graces[s], reclaim.get(s, "0")) for s, amount in self.eviction_soft.items()]
        return [each for each in hard + soft if each.amount not in ("0%", "100%")]  # as upstream, these disable it


def read(argv: Sequence[str] | None = None) -> Options:
    description = "The node agent: runs the pods that are bound to this node."
    return parse(Options, argv, "kubelet", description, kinds={"KubeletConfiguration": _config_file_flags})


def _config_file_flags(document: dict[str, Any]) -> dict[str, str | Path]:
    flags = fields.flags("kubelet", document)
    return {name: Path(value) if value and name in _PATH_FLAGS else value for name, value in flags.items()}
