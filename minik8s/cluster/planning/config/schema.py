"""The schema of the cluster configuration file. Fields have kind's names (``v1alpha4``) wherever kind has them.

:mod:`.kindfields` judges the fields that have no counterpart here. Unknown fields are rejected.
"""

import re
from ipaddress import IPv4Address, ip_network
from typing import Annotated, Any, Literal, Self

from pydantic import (
    AfterValidator,
    BaseModel,
    BeforeValidator,
    ConfigDict,
    Field,
    PrivateAttr,
    ValidationInfo,
    field_validator,
    model_validator,
)

from minik8s.api import hollow, hollowbehavior
from minik8s.apimachinery import names, quantity
from minik8s.cluster.planning import servicecidr
from minik8s.util.formats.duration import parse_seconds

Component = Literal["etcd", "apiserver", "scheduler", "controllers", "kubelet", "proxy"]
_FLAG = re.compile(r"[a-z][a-z0-9-]*")
_MIN_MEMORY = 1 << 20
_MAX_MEMORY = 1 << 50


def _flag_value(value: Any) -> Any:
    """Format a YAML value as a command-line flag value."""
    if isinstance(value, bool):
        return str(value).lower()
    if isinstance(value, list):
        return ",".join(str(_flag_value(item)) for item in value)
    return str(value) if isinstance(value, int | float) else value


def _flag_name(name: str) -> str:
    name = name.removeprefix("--")
    if not _FLAG.fullmatch(name):
        raise ValueError(f"{name!r} is not a flag name: write it without leading dashes, such as event-ttl")
    return name


def _checked(check: Any) -> AfterValidator:
    """Make a validator from one of :mod:`apimachinery.names`' checks, which return a list of errors."""

    def validate(text: str) -> str:
        if errors := check(text):
            raise ValueError(f"{text!r}: {errors[0]}")
        return text

    return AfterValidator(validate)


def _memory_amount(text: str) -> str:
    size = quantity.value(text)
    if size <= 0:
        raise ValueError(f"{text!r} is not an amount of memory")
    if size < _MIN_MEMORY:
        raise ValueError(f"{text!r} is only {size} bytes: give a unit, such as 512Mi or 8Gi")
    if size > _MAX_MEMORY:
        raise ValueError(f"{text!r} is more than any machine has: the most is 1Pi")
    return text


def _not_ipv6_only(family: Any) -> Any:
    if family == "ipv6":
        raise ValueError("there are no IPv6-only clusters: write dual, which gives pods and Services both families")
    return family


def _pod_subnets(text: str) -> str:
    """Check and normalize one pod range, or one of each IP family."""
    networks = [ip_network(cidr.strip(), strict=False) for cidr in text.split(",")] if text else []
    if networks and sorted(network.version for network in networks) not in ([4], [4, 6]):
        raise ValueError(f"{text!r}: give one IPv4 range, such as 10.244.0.0/16")
    for network in (network for network in networks if network.version == 4):
        if not 8 <= network.prefixlen <= 24:
            raise ValueError(f"{network}: each node gets a /24, so use a prefix length from 8 to 24")
        if network.is_loopback or network.is_multicast or network.is_reserved or not network.network_address.packed[0]:
            raise ValueError(f"{network} has no addresses that pods can use")
    return ",".join(map(str, networks))


def _service_subnets(text: str) -> str:
    return ",".join(servicecidr.parse(text).values()) if text else ""


def _not_boolean(value: Any) -> Any:
    if isinstance(value, bool):
        raise ValueError("must be a number")
    return value


Key = Annotated[str, _checked(names.qualified_name)]
Value = Annotated[str, _checked(names.label_value)]
_Integer = Annotated[int, BeforeValidator(_not_boolean)]
Port = Annotated[_Integer, Field(ge=1, le=65535)]
Validity = Annotated[
    float,
    BeforeValidator(lambda text: parse_seconds(str(text))),
    Field(ge=10, json_schema_extra={"format": "duration"}),
]
Flags = dict[Annotated[str, AfterValidator(_flag_name)], Annotated[str, BeforeValidator(_flag_value)]]


class _Model(BaseModel):
    model_config = ConfigDict(extra="forbid", strict=False)


class PortMapping(_Model):
    """A host port forwarded to a port of a node: a NodePort, or a pod's hostPort."""

    containerPort: Port
    hostPort: Annotated[_Integer, Field(ge=-1, le=65535)] = 0  # -1: a free port; 0: see Cluster._free_ports
    listenAddress: Annotated[IPv4Address, BeforeValidator(lambda text: text or "127.0.0.1")] = IPv4Address("127.0.0.1")
    protocol: Annotated[Literal["TCP", "UDP"], BeforeValidator(lambda name: str(name or "TCP").upper())] = "TCP"

    _has_host_port: bool = PrivateAttr(default=True)

    @property
    def has_host_port(self) -> bool:
        return self._has_host_port

    @model_validator(mode="after")
    def _same_port(self) -> Self:
        self._has_host_port = bool(self.hostPort)
        self.hostPort = self.hostPort or self.containerPort
        return self


class Mount(_Model):
    """A host directory that the kubelet and hostPath volumes see at ``containerPath``. Other paths are the host's."""

    containerPath: Annotated[str, Field(pattern=r"^/[^,=]*$")]
    hostPath: Annotated[str, Field(pattern=r"^[^,=]+$")]
    readOnly: bool = False
    # Without a counterpart
    selinuxRelabel: bool = False
    propagation: str = ""


class Taint(_Model):
    key: Key
    value: Value = ""
    effect: Literal["NoSchedule", "PreferNoSchedule", "NoExecute"]


class Node(_Model):
    """One node of the cluster. ``cpu`` and ``memory`` override its reported capacity, which defaults to the host's."""

    name: Annotated[str, _checked(names.dns1123_label)] = ""
    role: Literal["", "control-plane", "worker"] = ""
    labels: dict[Key, Value] = {}
    taints: list[Taint] = []
    zone: Value = ""
    region: Value = ""
    cpu: Annotated[_Integer, Field(ge=1, le=1_000_000)] | None = None
    memory: Annotated[str, AfterValidator(_memory_amount)] = ""
    extraPortMappings: list[PortMapping] = []
    extraMounts: list[Mount] = []
    flags: dict[Literal["kubelet", "proxy"], Flags] = {}
    upstream: dict[Literal["kubelet", "proxy"], str] = {}
    kubeadmConfigPatches: list[str] = []
    # Without a counterpart
    image: str = ""
    gpus: str = ""
    kubeadmConfigPatchesJSON6902: list[dict[str, Any]] = []


class Networking(_Model):
    apiServerPort: Annotated[_Integer, Field(ge=-1, le=65535)] = 0
    apiServerAddress: str = ""
    ipFamily: Annotated[Literal["", "ipv4", "dual"], BeforeValidator(_not_ipv6_only)] = ""
    kubeProxyMode: Literal["", "iptables", "nftables", "ipvs", "none"] = ""
    podSubnet: Annotated[str, AfterValidator(_pod_subnets)] = ""
    disableDefaultCNI: bool = False
    serviceSubnet: Annotated[str, AfterValidator(_service_subnets)] = ""
    # Without a counterpart
    dnsSearch: list[str] | None = None


class Ingress(_Model):
    """The built-in ingress controller. With ``standIn``, it also serves the classes nginx and traefik if absent.

    It believes the ``X-Forwarded-`` headers of ``trustedProxies``, which are addresses and CIDRs.
    """

    standIn: bool = True
    trustedProxies: list[Annotated[str, AfterValidator(lambda text: str(ip_network(text, strict=False)))]] = []


class Addons(_Model):
    """The built-in add-ons. Switch one off to install your own instead."""

    loadBalancer: bool = True
    ingress: bool = True
    storage: bool = True
    metrics: bool = True
    dns: bool = True
    dashboard: bool = True
    networkPolicies: bool = True


class Snapshots(_Model):
    """The store's scheduled snapshots. Without these fields, only a cluster with ``--boot`` or ``--listen`` has any."""

    interval: Validity = 12 * 3600.0
    keep: Annotated[_Integer, Field(ge=0, le=1000)] = 5


def _parsed_by(parse: Any) -> AfterValidator:
    """Make a validator that accepts a text, unchanged, if ``parse`` does."""

    def validate(text: str) -> str:
        parse(text)
        return text

    return AfterValidator(validate)


class Hollow(_Model):
    """The hollow nodes' number and size, and how their containers behave. Defaults are the hollow kubelet's."""

    nodes: Annotated[_Integer, Field(ge=0, le=hollow.MAX_NODES)]
    zones: Annotated[_Integer, Field(ge=1, le=hollow.MAX_NODES)] | None = None
    taint: bool | None = None
    cpu: Annotated[_Integer, Field(ge=1, le=1_000_000)] | None = None
    memory: Annotated[str, AfterValidator(_memory_amount)] = ""
    maxPods: Annotated[_Integer, Field(ge=1, le=hollow.MAX_PODS)] | None = None
    startTime: Annotated[str, _parsed_by(hollowbehavior.parse_start_time)] = ""
    crashRate: Annotated[str, _parsed_by(hollowbehavior.parse_crash_rate)] = ""
    cpuUsage: Annotated[str, _parsed_by(hollowbehavior.parse_usage)] = ""
    memoryUsage: Annotated[str, _parsed_by(hollowbehavior.parse_usage)] = ""
    nodeLeaseDurationSeconds: Annotated[_Integer, Field(ge=4, le=3600)] | None = None
    eventQps: Annotated[float, Field(ge=0, allow_inf_nan=False)] | None = None

    def flags(self) -> dict[str, str]:
        """Return every field by the name of its flag; an unset one is empty."""
        flags = {}
        for field, value in self.model_dump().items():
            kebab_case = re.sub("([A-Z])", r"-\1", field).lower()
            flags[kebab_case] = "" if value is None else _flag_value(value)
        return flags


class Cluster(_Model):
    """The whole configuration file. ``manifests`` and ``images`` hold paths relative to it, URLs or image names.

    ``upstream`` holds the paths of upstream binaries to run in place of our components.
    """

    kind: Literal["Cluster"] = "Cluster"
    apiVersion: Literal["", "kind.x-k8s.io/v1alpha4"] = ""
    name: str = ""
    nodes: Annotated[list[Node], Field(max_length=100)] | None = None
    hollow: Hollow | None = None
    runtime: Literal["native", "docker", "containerd"] | None = None
    layout: Literal["kubeadm"] | None = None
    etcd: Literal[1, 3, 5, 7] | None = None
    apiservers: Annotated[_Integer, Field(ge=1, le=9)] | None = None
    flags: dict[Component, Flags] = {}
    upstream: dict[Literal["apiserver", "scheduler", "controllers", "kubelet", "proxy"], str] = {}
    networking: Networking = Networking()
    ingress: Ingress = Ingress()
    addons: Addons = Addons()
    snapshots: Snapshots = Snapshots()
    listen: list[str] = []
    certificateValidityPeriod: Validity = 365 * 86_400.0
    registries: list[Annotated[str, Field(pattern=r"^(localhost|127(\.\d{1,3}){3})(:\d{1,5})?$")]] = []
    images: list[str] = []
    manifests: list[str] = []
    kubeadmConfigPatches: list[str] = []
    # Passed to upstream's components only
    featureGates: dict[str, Any] = {}
    runtimeConfig: dict[str, Any] = {}
    kubeadmConfigPatchesJSON6902: list[dict[str, Any]] = []
    # Without a counterpart
    containerdConfigPatches: list[str] = []
    containerdConfigPatchesJSON6902: list[str] = []

    _balances_ports: bool = PrivateAttr(default=False)
    _foreign: set[str] = PrivateAttr(default_factory=set)
    _component_patches: list[dict[str, Any]] = PrivateAttr(default_factory=list)

    @model_validator(mode="after")
    def _free_ports(self) -> Self:
        """In a file with kind's ``apiVersion``, an omitted hostPort is a free port instead of the containerPort."""
        for node in self.nodes or []:
            for mapping in node.extraPortMappings:
                if self.apiVersion and not mapping.has_host_port:
                    mapping.hostPort = -1
        return self

    @field_validator("nodes")
    @classmethod
    def _not_ambiguous(cls, nodes: list[Node] | None, info: ValidationInfo) -> list[Node] | None:
        if nodes == [] and info.data.get("apiVersion"):
            raise ValueError("is empty, which kind reads as one node: leave it out for one, or use --nodes 0 for none")
        return nodes

    @field_validator("featureGates", "runtimeConfig")
    @classmethod
    def _true_or_false(cls, switches: dict[str, Any], info: ValidationInfo) -> dict[str, Any]:
        for name, value in switches.items():
            is_bare_api = info.field_name == "runtimeConfig" and value == ""  # which enables it
            if str(value).lower() not in ("true", "false") and not is_bare_api:
                raise ValueError(f"{name} must be true or false, not {value!r}")
        return switches

    @property
    def balances_ports(self) -> bool:
        """Whether several nodes may have the same port mapping, as behind k3d's load balancer."""
        return self._balances_ports

    def balance_ports(self) -> None:
        self._balances_ports = True

    @property
    def foreign(self) -> set[str]:
        """The flags that came from kubeadm patches, which our components need not support."""
        return self._foreign

    @property
    def component_patches(self) -> list[dict[str, Any]]:
        """What the kubeadm patches change in the kubelet's and the proxy's configuration."""
        return self._component_patches
