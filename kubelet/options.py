"""The kubelet's flags, with upstream's names."""

import posixpath
import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from minik8s.apimachinery import names, quantity
from minik8s.componentbase.flags import duration, flag, parse, parts, period, several
from minik8s.componentbase.options import Connecting, Logging, outgoing_address
from minik8s.kubelet.cpus import cpuset
from minik8s.kubelet.sysctls import Allowlist
from minik8s.kubelet.thresholds import SIGNALS, Threshold
from minik8s.kubelet.volumes.hostpath import NodeMount

_EVICTION_HARD = "memory.available<100Mi,nodefs.available<3%,nodefs.inodesFree<1%,pid.available<3%"
_MOUNT = re.compile(r"(/[^=]*)=(/.*?)(:ro)?")
_TAINT = re.compile(r"([^=:]+)(?:=([^:]*))?:(NoSchedule|PreferNoSchedule|NoExecute)")


def _node_name(text: str) -> str:
    import socket

    name = (text or socket.gethostname()).lower()
    if wrong := names.dns1123_subdomain(name):
        raise ValueError(f"{name!r}: {wrong[0]}")
    return name


def _addresses(text: str) -> list[str]:
    return list(parts(text)) or [outgoing_address()]


def _labels(text: str) -> dict[str, str]:
    found = {}
    for part in parts(text):
        key, equals, value = part.partition("=")
        wrong = names.qualified_name(key) or names.label_value(value)
        if not equals or wrong:
            raise ValueError(f"{part!r}: {wrong[0] if wrong else 'want key=value'}")
        found[key] = value
    return found


def _taints(text: str) -> list[dict[str, Any]]:
    return [_taint(part) for part in parts(text)]


def _taint(text: str) -> dict[str, Any]:
    match = _TAINT.fullmatch(text)
    if not match:
        raise ValueError(f"{text!r}: want key=value:NoSchedule, PreferNoSchedule or NoExecute")
    taint = {"key": match[1], "effect": match[3]}
    return {**taint, "value": match[2]} if match[2] else taint


def _capacity(text: str) -> dict[str, int]:
    """Whole CPUs, and bytes of memory."""
    found = {}
    for part in parts(text):
        name, _, amount = part.partition("=")
        if name not in ("cpu", "memory") or quantity.value(amount) < 1:
            raise ValueError(f"{part!r}: want cpu=4 or memory=8Gi")
        found[name] = quantity.value(amount)
    return found


def _mounts(text: str) -> list[NodeMount]:
    found = []
    for part in parts(text):
        match = _MOUNT.fullmatch(part)
        if not match:
            raise ValueError(f"{part!r}: want /path/of/the/node=/path/of/the/machine, with :ro behind it if read-only")
        found.append(NodeMount(posixpath.normpath(match[1]), match[2], bool(match[3])))
    return found


def _sysctls(text: str) -> Allowlist:
    return Allowlist(parts(text))


def _headers(text: str) -> list[tuple[str, str]]:
    found = []
    for part in parts(text):
        name, colon, value = part.partition(":")
        if not colon or names.http_header_name(name.strip()):
            raise ValueError(f"{part!r}: want Name:value")
        found.append((name.strip(), value.strip()))
    return found


def _graces(text: str) -> dict[str, float]:
    return {signal: duration(amount) for signal, amount in _pairs(text)}


def _amounts(text: str) -> dict[str, str]:
    return {signal: _checked(amount) for signal, amount in _pairs(text)}


def _pairs(text: str) -> list[tuple[str, str]]:
    found = []
    for part in parts(text):
        signal, equals, amount = part.partition("=")
        if not equals:
            raise ValueError(f"{part!r}: want signal=amount")
        found.append((_signal(signal), amount))
    return found


def _signal(name: str) -> str:
    if name not in SIGNALS:
        raise ValueError(f"{name!r}: want one of {', '.join(SIGNALS)}")
    return name


def _checked(amount: str) -> str:
    if amount.endswith("%"):
        if not 0 <= float(amount[:-1]) <= 100:
            raise ValueError(f"{amount!r}: want 0% to 100%")
    else:
        quantity.parse(amount)
    return amount


def _by_priority(text: str) -> dict[int, int]:
    found = {}
    for part in parts(text):
        priority, equals, seconds = part.partition("=")
        if not equals or int(seconds) < 0:
            raise ValueError(f"{part!r}: want priority=seconds")
        found[int(priority)] = int(seconds)
    return found


def _thresholds(text: str) -> dict[str, str]:
    found = {}
    for part in parts(text):
        signal, less, amount = part.partition("<")
        if not less:
            raise ValueError(f"{part!r}: want signal<amount")
        found[_signal(signal)] = _checked(amount)
    return found


@dataclass(frozen=True, kw_only=True)
class Options(Connecting, Logging):
    kubeconfig: str = flag("", "how to reach the API server", required=True)
    node_name: str = flag("", "name of the Node; else the host's name", name="hostname-override", read=_node_name)
    node_ips: list[str] = flag("", "addresses of the node; else one that it has", name="node-ip", read=_addresses)
    address: str = flag("0.0.0.0", "where the kubelet's server listens")
    port: int = flag(10250, "its port")
    root_dir: str = flag("/var/lib/kubelet", "where pods' volumes, logs and the runtime's state are kept")
    runtime_endpoint: str = flag(
        "native://",
        "native://, unix:///var/run/docker.sock, or a CRI runtime's such as unix:///run/containerd/containerd.sock",
        name="container-runtime-endpoint",
    )
    pod_infra_container_image: str = flag("", "image of Docker sandboxes")
    image_dir: str = flag("", "image store of the native runtime; else beside --root-dir")
    machine_registries: tuple[str, ...] = several(
        "", "registries such as localhost:5000 that are the machine's, not the node's"
    )
    pod_cidr: str = flag("", "addresses of this node's pods; else what the Node object says")
    cluster_cidr: str = flag("", "addresses of all pods: what leaves it is masqueraded")
    cni_conf_dir: str = flag(
        "", "CNI: where a configuration says which plugins give pods their network; empty: the node does"
    )
    cni_bin_dir: tuple[str, ...] = several("/opt/cni/bin,/usr/lib/cni", "CNI: where the plugins are")
    cluster_dns: tuple[str, ...] = several("", "addresses of the cluster's DNS server")
    cluster_domain: str = flag("cluster.local", "the cluster's DNS domain")
    resolv_conf: str = flag("/etc/resolv.conf", "the host's resolver configuration")
    node_labels: dict[str, str] = flag("", "labels to register the Node with: key=value,...", read=_labels)
    taints: list[dict[str, Any]] = flag(
        "", "taints to register the Node with: key=value:effect,...", name="register-with-taints", read=_taints
    )
    capacity: dict[str, int] = flag(
        "",
        "what the node claims to have in place of what the machine has: cpu=4,memory=8Gi",
        name="node-capacity",
        read=_capacity,
    )
    node_mounts: list[NodeMount] = flag(
        "", "what hostPath volumes find elsewhere: /data=/home/me/data,...", read=_mounts
    )
    cpu_manager_policy: str = flag(
        "none",
        "static: containers of Guaranteed pods that ask for whole CPUs have them alone",
        choices=("none", "static"),
    )
    reserved_cpus: frozenset[int] = flag(
        "", "CPUs that are not for pods, such as 0-1,7, and that none has alone", read=cpuset.parse
    )
    max_pods: int = flag(110, "how many pods may run here")
    pod_max_pids: int = flag(-1, "how many processes a pod may have; -1: no limit but the machine's")
    seccomp_default: bool = flag(True, "RuntimeDefault for containers that name no seccomp profile; upstream: off")
    tls_cert_file: str = flag("", "certificate of the kubelet's server")
    tls_private_key_file: str = flag("", "its key")
    client_ca_file: str = flag("", "who signs the certificates of the server's clients")
    anonymous_auth: bool = flag(False, "let requests without credentials ask, as system:anonymous")
    token_webhook: bool = flag(True, "ask the API server who a bearer token is", name="authentication-token-webhook")
    authorization_mode: str = flag(
        "Webhook",
        "Webhook asks the API server what somebody may; AlwaysAllow does not",
        choices=("Webhook", "AlwaysAllow"),
    )
    pod_manifest_path: str = flag("", "static pods: a manifest, or a folder of them")
    file_check_frequency: float = period("20s", "how often it is read, besides when it changes")
    manifest_url: str = flag("", "static pods: where a web server has their manifest")
    manifest_url_header: list[tuple[str, str]] = flag("", "what to send with it: Name:value,...", read=_headers)
    http_check_frequency: float = period("20s", "how often it is asked for")
    status_update_frequency: float = period(
        "10s", "how often the node's state is computed", name="node-status-update-frequency"
    )
    sysctls: Allowlist = flag(
        "",
        "sysctls that pods may set besides the safe ones: names, or beginnings with a *",
        name="allowed-unsafe-sysctls",
        read=_sysctls,
    )
    eviction_hard: dict[str, str] = flag(_EVICTION_HARD, "below what pods are evicted at once", read=_thresholds)
    eviction_soft: dict[str, str] = flag("", "below what pods are evicted when it lasts", read=_thresholds)
    eviction_soft_grace_period: dict[str, float] = flag("", "for how long: memory.available=1m30s,...", read=_graces)
    eviction_max_pod_grace_period: int = flag(0, "how many seconds pods have that are evicted then")
    eviction_minimum_reclaim: dict[str, str] = flag(
        "", "how much more has to be there before pressure ends: memory.available=100Mi,...", read=_amounts
    )
    eviction_pressure_transition_period: float = period("5m", "how long the node says so after pressure was last seen")
    image_gc_high_threshold: int = flag(
        100, "percentage of the disk from which on unused images are removed; 100: only when it is full. Upstream: 85"
    )
    image_gc_low_threshold: int = flag(80, "down to which they are")
    minimum_image_ttl_duration: float = period("2m", "how long an image stays at least")
    housekeeping_interval: float = period("10s", "how often it is looked whether pods keep their limits of disk")
    shutdown_grace_period: float = period("0s", "how long the machine's shutdown waits for pods to end; 0: not at all")
    shutdown_grace_period_critical_pods: float = period("0s", "how much of it is for pods of the system's priorities")
    shutdown_grace_period_by_pod_priority: dict[int, int] = flag(
        "", "instead of both, seconds by the least priority that has them: 0=60,100000=10", read=_by_priority
    )
    log_max_size: int = flag(
        "10Mi", "when a container's log file is rotated", name="container-log-max-size", read=quantity.value
    )
    log_max_files: int = flag(5, "how many log files a container may have", name="container-log-max-files")

    def __post_init__(self) -> None:
        if bool(self.tls_cert_file) != bool(self.tls_private_key_file):
            raise ValueError("--tls-cert-file and --tls-private-key-file go together")
        if self.manifest_url and not self.manifest_url.startswith(("http://", "https://")):
            raise ValueError("--manifest-url must begin with http:// or https://")
        if missing := self.eviction_soft.keys() - self.eviction_soft_grace_period.keys():
            raise ValueError(f"--eviction-soft-grace-period must be given for {min(missing)}")
        if not 0 <= self.image_gc_low_threshold < self.image_gc_high_threshold <= 100:
            raise ValueError("--image-gc-low-threshold must be below --image-gc-high-threshold, and both from 0 to 100")
        if self.cpu_manager_policy == "static" and not self.reserved_cpus:
            raise ValueError("--cpu-manager-policy=static needs --reserved-cpus: some have to stay for everybody")
        if self.shutdown_grace_period_critical_pods > self.shutdown_grace_period:
            raise ValueError("--shutdown-grace-period-critical-pods must be <= --shutdown-grace-period")
        if self.shutdown_grace_period and self.shutdown_grace_period_by_pod_priority:
            raise ValueError("--shutdown-grace-period and --shutdown-grace-period-by-pod-priority exclude each other")
        if self.log_max_files < 2:
            raise ValueError("--container-log-max-files must be 2 or more")

    @property
    def thresholds(self) -> list[Threshold]:
        """Hard and soft ones."""
        reclaim, graces = self.eviction_minimum_reclaim, self.eviction_soft_grace_period
        hard = [
            Threshold(signal, amount, None, reclaim.get(signal, "0")) for signal, amount in self.eviction_hard.items()
        ]
        soft = [Threshold(s, amount, graces[s], reclaim.get(s, "0")) for s, amount in self.eviction_soft.items()]
        return hard + soft


def read(argv: Sequence[str] | None = None) -> Options:
    about = "The node agent: runs the pods that are bound to this node."
    return parse(Options, argv, "kubelet", about, kinds={"KubeletConfiguration": _configured})


def _configured(document: dict[str, Any]) -> dict[str, str]:
    from minik8s.kubelet.configuration import flags

    return flags(document)
