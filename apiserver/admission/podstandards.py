"""The checks of the Pod Security Standards at the baseline and restricted levels, for each Kubernetes version.

Each check takes a pod's metadata and spec and returns a ``Violation`` or None. ``CHECKS`` says from which minor
version each function applies, and which baseline checks a restricted one replaces. The messages are upstream's,
because people search for them. Upstream: ``k8s.io/pod-security-admission/policy``.
"""

from collections.abc import Callable, Iterable, Iterator
from functools import lru_cache
from typing import Final, NamedTuple, override

from minik8s.apimachinery import v1
from minik8s.apimachinery.errors import quote


class Violation(NamedTuple):
    reason: str
    detail: str

    @override
    def __str__(self) -> str:
        return f"{self.reason} ({self.detail})" if self.detail else self.reason


type CheckPod = Callable[[v1.ObjectMeta, v1.PodSpec], Violation | None]


class Version(NamedTuple):
    """A check's implementation from a minor version on. ``overrides`` names the baseline checks that it replaces."""

    minor: int
    check: CheckPod
    overrides: tuple[str, ...] = ()


class Check(NamedTuple):
    id: str
    level: str
    versions: tuple[Version, ...]


# --- shared by the checks ---


def _containers(spec: v1.PodSpec) -> Iterator[v1.Container]:
    for field in ("initContainers", "containers", "ephemeralContainers"):
        yield from spec.get(field) or ()


def _security_context(holder: v1.PodSpec | v1.Container) -> v1.PodSecurityContext | v1.SecurityContext:
    return holder.get("securityContext") or {}


def _plural(singular: str, items: Iterable[str], plural: str = "") -> str:
    if len(list(items)) == 1:
        return singular
    return plural or f"{singular}s"


def _quoted(items: Iterable[str]) -> str:
    return ", ".join(f'"{item}"' for item in items)


def _name_containers(offenders: list[str]) -> str:
    return f"{_plural('container', offenders)} {_quoted(offenders)}"


def _setters(pod: bool, containers: list[str]) -> str:
    """Name the parts of a pod that set a forbidden field, as in ``pod and containers "a", "b"``."""
    setters = ["pod"] if pod else []
    if containers:
        setters.append(_name_containers(containers))
    return " and ".join(setters)


def _distinct(by_container: dict[str, list[str]]) -> list[str]:
    """Return the values of all containers, sorted and without duplicates."""
    return sorted(set().union(*by_container.values()))


def _is_windows(spec: v1.PodSpec) -> bool:
    return (spec.get("os") or {}).get("name") == "windows"


def _not_on_windows(check: CheckPod) -> CheckPod:
    return lambda metadata, spec: None if _is_windows(spec) else check(metadata, spec)


def _not_in_user_namespace(check: CheckPod) -> CheckPod:
    return lambda metadata, spec: None if spec.get("hostUsers") is False else check(metadata, spec)


# --- baseline ---------------------------------------------------------------------------------------------------

_APPARMOR_ANNOTATION = "container.apparmor.security.beta.kubernetes.io/"


def _apparmor(metadata: v1.ObjectMeta, spec: v1.PodSpec) -> Violation | None:
    """Forbid AppArmor profiles other than the runtime's default or a local one, in fields and annotations."""
    pod_type = _forbidden_apparmor_type(spec)
    by_container = {c.get("name", ""): _forbidden_apparmor_type(c) for c in _containers(spec)}
    containers = [name for name, kind in by_container.items() if kind is not None]
    annotations = sorted(
        f"{key}={quote(value)}"
        for key, value in (metadata.get("annotations") or {}).items()
        if key.startswith(_APPARMOR_ANNOTATION) and not _is_allowed_apparmor_annotation(value)
    )

    setters = []
    if pod_type is not None or containers:
        setters.append(_setters(pod_type is not None, containers))
    if annotations:
        setters.append(_plural("annotation", annotations))
    if not setters:
        return None
    values = sorted({kind for kind in (pod_type, *by_container.values()) if kind is not None}) + annotations
    detail = f"{' and '.join(setters)} must not set AppArmor profile type to {_quoted(values)}"
    return Violation(_plural("forbidden AppArmor profile", values), detail)


def _forbidden_apparmor_type(holder: v1.PodSpec | v1.Container) -> str | None:
    """Return the type of a pod's or container's AppArmor profile if it is forbidden."""
    profile = _security_context(holder).get("appArmorProfile")
    if profile is None or profile.get("type") in ("RuntimeDefault", "Localhost"):
        return None
    return str(profile.get("type", ""))


def _is_allowed_apparmor_annotation(value: str) -> bool:
    return value in ("", "runtime/default") or value.startswith("localhost/")


_DEFAULT_CAPABILITIES = frozenset((
    "AUDIT_WRITE", "CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "KILL", "MKNOD", "NET_BIND_SERVICE", "SETFCAP",
    "SETGID", "SETPCAP", "SETUID", "SYS_CHROOT",
))  # fmt: skip


def _added_capabilities(container: v1.Container, allowed: frozenset[str]) -> list[str]:
    """Return the capabilities that a container adds beyond the allowed ones."""
    added = (_security_context(container).get("capabilities") or {}).get("add") or ()
    return [c for c in added if c not in allowed]


def _capabilities_baseline(metadata: v1.ObjectMeta, spec: v1.PodSpec) -> Violation | None:
    by_container = {c.get("name", ""): _added_capabilities(c, _DEFAULT_CAPABILITIES) for c in _containers(spec)}
    offenders = [name for name, added in by_container.items() if added]
    if not offenders:
        return None
    added = _distinct(by_container)
    detail = f"{_name_containers(offenders)} must not include {_quoted(added)} in securityContext.capabilities.add"
    return Violation("non-default capabilities", detail)


def _host_namespaces(metadata: v1.ObjectMeta, spec: v1.PodSpec) -> Violation | None:
    shared = [f"{field}=true" for field in ("hostNetwork", "hostPID", "hostIPC") if spec.get(field)]
    return Violation("host namespaces", ", ".join(shared)) if shared else None


def _host_path(metadata: v1.ObjectMeta, spec: v1.PodSpec) -> Violation | None:
    offenders = [v.get("name", "") for v in spec.get("volumes") or () if v.get("hostPath") is not None]
    return Violation("hostPath volumes", f"{_plural('volume', offenders)} {_quoted(offenders)}") if offenders else None


def _host_ports(metadata: v1.ObjectMeta, spec: v1.PodSpec) -> Violation | None:
    by_container = {
        c.get("name", ""): [str(p["hostPort"]) for p in c.get("ports") or () if p.get("hostPort")]
        for c in _containers(spec)
    }
    offenders = [name for name, ports in by_container.items() if ports]
    if not offenders:
        return None
    ports = _distinct(by_container)
    verb = _plural("uses", offenders, "use")
    detail = f"{_name_containers(offenders)} {verb} {_plural('hostPort', ports)} {', '.join(ports)}"
    return Violation("hostPort", detail)


def _privileged(metadata: v1.ObjectMeta, spec: v1.PodSpec) -> Violation | None:
    offenders = [c.get("name", "") for c in _containers(spec) if _security_context(c).get("privileged")]
    if offenders:
        return Violation("privileged", f"{_name_containers(offenders)} must not set securityContext.privileged=true")
    return None


def _proc_mount(metadata: v1.ObjectMeta, spec: v1.PodSpec) -> Violation | None:
    by_container = {c.get("name", ""): _security_context(c).get("procMount", "Default") for c in _containers(spec)}
    offenders = [name for name, kind in by_container.items() if kind != "Default"]
    if not offenders:
        return None
    kinds = sorted(set(by_container.values()) - {"Default"})
    return Violation(
        "procMount", f"{_name_containers(offenders)} must not set securityContext.procMount to {_quoted(kinds)}"
    )


_SELINUX_1_0 = frozenset(("", "container_t", "container_init_t", "container_kvm_t"))
_SELINUX_1_31 = _SELINUX_1_0 | {"container_engine_t"}


def _selinux(allowed: frozenset[str]) -> CheckPod:
    """Return the check that forbids an SELinux user or role, and any type outside ``allowed``."""

    def check(metadata: v1.ObjectMeta, spec: v1.PodSpec) -> Violation | None:
        types: set[str] = set()
        fields: set[str] = set()

        def record_forbidden(holder: v1.PodSpec | v1.Container) -> bool:
            options = _security_context(holder).get("seLinuxOptions") or {}
            forbidden_types = {options.get("type", "")} - allowed
            set_fields = {field for field in ("user", "role") if options.get(field)}
            types.update(forbidden_types)
            fields.update(set_fields)
            return bool(forbidden_types or set_fields)

        setters = _setters(
            record_forbidden(spec), [c.get("name", "") for c in _containers(spec) if record_forbidden(c)]
        )
        if not setters:
            return None
        problems = [f"{_plural('type', types)} {_quoted(sorted(types))}"] if types else []
        problems += [f"{field} may not be set" for field in ("user", "role") if field in fields]
        detail = f"{setters} set forbidden securityContext.seLinuxOptions: {'; '.join(problems)}"
        return Violation("seLinuxOptions", detail)

    return check


_SECCOMP_POD = "seccomp.security.alpha.kubernetes.io/pod"
_SECCOMP_CONTAINER = "container.seccomp.security.alpha.kubernetes.io/"


def _seccomp_annotations(metadata: v1.ObjectMeta, spec: v1.PodSpec) -> Violation | None:
    """Check the seccomp annotations, which held the profile before 1.19."""
    annotations = metadata.get("annotations") or {}
    keys = [_SECCOMP_POD, *(_SECCOMP_CONTAINER + c.get("name", "") for c in _containers(spec))]
    offenders = sorted({
        f"{key}={quote(annotations[key])}"
        for key in keys
        if key in annotations
        and annotations[key] not in ("runtime/default", "docker/default")
        and not annotations[key].startswith("localhost/")
    })  # fmt: skip
    if offenders:
        return Violation("seccompProfile", f"forbidden {_plural('annotation', offenders)} {', '.join(offenders)}")
    return None


def _seccomp_type(holder: v1.PodSpec | v1.Container) -> str | None:
    """Return the type of the seccomp profile, or None if none is set."""
    profile = _security_context(holder).get("seccompProfile")
    return None if profile is None else profile.get("type", "")


def _is_forbidden_seccomp(kind: str | None) -> bool:
    return kind is not None and kind not in ("Localhost", "RuntimeDefault")


def _seccomp_baseline(metadata: v1.ObjectMeta, spec: v1.PodSpec) -> Violation | None:
    """Forbid seccomp profiles other than the runtime's default or a local one."""
    by_container = {c.get("name", ""): _seccomp_type(c) for c in _containers(spec)}
    setters = _setters(
        _is_forbidden_seccomp(_seccomp_type(spec)),
        [name for name, kind in by_container.items() if _is_forbidden_seccomp(kind)],
    )
    if not setters:
        return None
    values = sorted(
        {
            kind
            for kind in (_seccomp_type(spec), *by_container.values())
            if kind is not None and _is_forbidden_seccomp(kind)
        }
    )
    return Violation(
        "seccompProfile", f"{setters} must not set securityContext.seccompProfile.type to {_quoted(values)}"
    )


_SYSCTLS_1_0 = frozenset((
    "kernel.shm_rmid_forced", "net.ipv4.ip_local_port_range", "net.ipv4.tcp_syncookies", "net.ipv4.ping_group_range",
    "net.ipv4.ip_unprivileged_port_start",
))  # fmt: skip
_SYSCTLS_1_27 = _SYSCTLS_1_0 | {"net.ipv4.ip_local_reserved_ports"}
_SYSCTLS_1_29 = _SYSCTLS_1_27 | {
    "net.ipv4.tcp_keepalive_time", "net.ipv4.tcp_fin_timeout", "net.ipv4.tcp_keepalive_intvl",
    "net.ipv4.tcp_keepalive_probes",
}  # fmt: skip
_SYSCTLS_1_32 = _SYSCTLS_1_29 | {"net.ipv4.tcp_rmem", "net.ipv4.tcp_wmem"}
_SYSCTLS_1_37 = _SYSCTLS_1_32 | {"net.ipv4.tcp_slow_start_after_idle", "net.ipv4.tcp_notsent_lowat"}


def _sysctls(allowed: frozenset[str]) -> CheckPod:
    def check(metadata: v1.ObjectMeta, spec: v1.PodSpec) -> Violation | None:
        names = [s.get("name", "") for s in _security_context(spec).get("sysctls") or ()]
        offenders = [name for name in names if name not in allowed]
        return Violation("forbidden sysctls", ", ".join(offenders)) if offenders else None

    return check


def _host_process(metadata: v1.ObjectMeta, spec: v1.PodSpec) -> Violation | None:
    def is_host_process(holder: v1.PodSpec | v1.Container) -> bool:
        return bool((_security_context(holder).get("windowsOptions") or {}).get("hostProcess"))

    setters = _setters(is_host_process(spec), [c.get("name", "") for c in _containers(spec) if is_host_process(c)])
    if not setters:
        return None
    return Violation("hostProcess", f"{setters} must not set securityContext.windowsOptions.hostProcess=true")


def _hosts(handler: v1.Probe | v1.LifecycleHandler | None) -> list[str]:
    """Return the hosts that a probe or lifecycle hook targets instead of its pod."""
    actions = ((handler or {}).get(kind) or {} for kind in ("httpGet", "tcpSocket"))
    return [action["host"] for action in actions if action.get("host")]


def _probe_hosts(metadata: v1.ObjectMeta, spec: v1.PodSpec) -> Violation | None:
    """Forbid ``host`` in probes and hooks, with which a pod could make the kubelet send requests to the node or its
    neighbours.
    """
    by_container: dict[str, list[str]] = {}
    for container in _containers(spec):
        hooks = container.get("lifecycle") or {}
        handlers: list[v1.Probe | v1.LifecycleHandler | None] = [
            container.get(kind) for kind in ("livenessProbe", "readinessProbe", "startupProbe")
        ]
        handlers += [hooks.get("postStart"), hooks.get("preStop")]
        by_container[container.get("name", "")] = [host for handler in handlers for host in _hosts(handler)]
    offenders = sorted(name for name, hosts in by_container.items() if hosts)
    if not offenders:
        return None
    hosts = _distinct(by_container)
    noun = _plural("probe or lifecycle host", hosts)
    return Violation(
        "probe or lifecycle host",
        f"{_name_containers(offenders)} {_plural('uses', offenders, 'use')} {noun} {_quoted(hosts)}",
    )


# --- restricted -------------------------------------------------------------------------------------------------


def _privilege_escalation(metadata: v1.ObjectMeta, spec: v1.PodSpec) -> Violation | None:
    offenders = [
        c.get("name", "") for c in _containers(spec) if _security_context(c).get("allowPrivilegeEscalation", True)
    ]
    if not offenders:
        return None
    detail = f"{_name_containers(offenders)} must set securityContext.allowPrivilegeEscalation=false"
    return Violation("allowPrivilegeEscalation != false", detail)


def _capabilities_restricted(metadata: v1.ObjectMeta, spec: v1.PodSpec) -> Violation | None:
    allowed = frozenset(("NET_BIND_SERVICE",))
    details = []
    missing_drop_all = [
        c.get("name", "")
        for c in _containers(spec)
        if "ALL" not in ((_security_context(c).get("capabilities") or {}).get("drop") or ())
    ]
    if missing_drop_all:
        details.append(f'{_name_containers(missing_drop_all)} must set securityContext.capabilities.drop=["ALL"]')
    by_container = {c.get("name", ""): _added_capabilities(c, allowed) for c in _containers(spec)}
    if offenders := [name for name, added in by_container.items() if added]:
        added = _distinct(by_container)
        details.append(
            f"{_name_containers(offenders)} must not include {_quoted(added)} in securityContext.capabilities.add"
        )
    return Violation("unrestricted capabilities", "; ".join(details)) if details else None


_VOLUMES: Final = (
    "configMap", "csi", "downwardAPI", "emptyDir", "ephemeral", "image", "persistentVolumeClaim", "projected", "secret",
)  # fmt: skip
_RESTRICTED_VOLUMES: Final = (
    "hostPath", "gcePersistentDisk", "awsElasticBlockStore", "gitRepo", "nfs", "iscsi", "glusterfs", "rbd",
    "flexVolume", "cinder", "cephfs", "flocker", "fc", "azureFile", "vsphereVolume", "quobyte", "azureDisk",
    "photonPersistentDisk", "portworxVolume", "scaleIO", "storageos",
)  # fmt: skip


def _restricted_volume_type(volume: v1.Volume) -> str:
    return next((kind for kind in _RESTRICTED_VOLUMES if volume.get(kind) is not None), "unknown")


def _restricted_volumes(metadata: v1.ObjectMeta, spec: v1.PodSpec) -> Violation | None:
    offenders = [v for v in spec.get("volumes") or () if all(v.get(kind) is None for kind in _VOLUMES)]
    if not offenders:
        return None
    names = [v.get("name", "") for v in offenders]
    kinds = sorted(set(map(_restricted_volume_type, offenders)))
    detail = (
        f"{_plural('volume', names)} {_quoted(names)} {_plural('uses', names, 'use')} "
        f"{_plural('restricted volume type', kinds)} {_quoted(kinds)}"
    )
    return Violation("restricted volume types", detail)


def _run_as_non_root(metadata: v1.ObjectMeta, spec: v1.PodSpec) -> Violation | None:
    pod = _security_context(spec).get("runAsNonRoot")
    by_container = {c.get("name", ""): _security_context(c).get("runAsNonRoot") for c in _containers(spec)}
    reason = "runAsNonRoot != true"
    setters = _setters(pod is False, [name for name, setting in by_container.items() if setting is False])
    if setters:
        return Violation(reason, f"{setters} must not set securityContext.runAsNonRoot=false")
    unset = [name for name, setting in by_container.items() if setting is None]
    if unset and not pod:
        return Violation(reason, f"pod or {_name_containers(unset)} must set securityContext.runAsNonRoot=true")
    return None


def _run_as_user(metadata: v1.ObjectMeta, spec: v1.PodSpec) -> Violation | None:
    offenders = [c.get("name", "") for c in _containers(spec) if _security_context(c).get("runAsUser") == 0]
    setters = _setters(_security_context(spec).get("runAsUser") == 0, offenders)
    return Violation("runAsUser=0", f"{setters} must not set runAsUser=0") if setters else None


def _seccomp_restricted(metadata: v1.ObjectMeta, spec: v1.PodSpec) -> Violation | None:
    explicit = _seccomp_baseline(metadata, spec)
    if explicit is not None:
        return explicit
    unset = [c.get("name", "") for c in _containers(spec) if _seccomp_type(c) is None]
    if not unset or _seccomp_type(spec) is not None:
        return None
    requirement = 'must set securityContext.seccompProfile.type to "RuntimeDefault" or "Localhost"'
    return Violation("seccompProfile", f"pod or {_name_containers(unset)} {requirement}")


# --- the table --------------------------------------------------------------------------------------------------

BASELINE = "baseline"
RESTRICTED = "restricted"
#: The newest version whose rules are known; a later one, or "latest", means this one.
NEWEST = 37

CHECKS = (
    Check("appArmorProfile", BASELINE, (Version(0, _apparmor),)),
    Check("capabilities_baseline", BASELINE, (Version(0, _capabilities_baseline),)),
    Check("hostNamespaces", BASELINE, (Version(0, _host_namespaces),)),
    Check("hostPathVolumes", BASELINE, (Version(0, _host_path),)),
    Check("hostPorts", BASELINE, (Version(0, _host_ports),)),
    Check("hostProbesAndHostLifecycle", BASELINE, (Version(34, _probe_hosts),)),
    Check("privileged", BASELINE, (Version(0, _privileged),)),
    Check("procMount", BASELINE, (Version(0, _proc_mount), Version(35, _not_in_user_namespace(_proc_mount)))),
    Check("seLinuxOptions", BASELINE, (Version(0, _selinux(_SELINUX_1_0)), Version(31, _selinux(_SELINUX_1_31)))),
    Check("seccompProfile_baseline", BASELINE, (Version(0, _seccomp_annotations), Version(19, _seccomp_baseline))),
    Check(
        "sysctls",
        BASELINE,
        (
            Version(0, _sysctls(_SYSCTLS_1_0)),
            Version(27, _sysctls(_SYSCTLS_1_27)),
            Version(29, _sysctls(_SYSCTLS_1_29)),
            Version(32, _sysctls(_SYSCTLS_1_32)),
            Version(37, _sysctls(_SYSCTLS_1_37)),
        ),
    ),
    Check("windowsHostProcess", BASELINE, (Version(0, _host_process),)),
    Check(
        "allowPrivilegeEscalation",
        RESTRICTED,
        (Version(8, _privilege_escalation), Version(25, _not_on_windows(_privilege_escalation))),
    ),
    Check(
        "capabilities_restricted",
        RESTRICTED,
        (
            Version(22, _capabilities_restricted, ("capabilities_baseline",)),
            Version(25, _not_on_windows(_capabilities_restricted), ("capabilities_baseline",)),
        ),
    ),
    Check("procMount_restricted", RESTRICTED, (Version(35, _proc_mount, ("procMount",)),)),
    Check("restrictedVolumes", RESTRICTED, (Version(0, _restricted_volumes, ("hostPathVolumes",)),)),
    Check(
        "runAsNonRoot",
        RESTRICTED,
        (Version(0, _run_as_non_root), Version(35, _not_in_user_namespace(_run_as_non_root))),
    ),
    Check("runAsUser", RESTRICTED, (Version(23, _run_as_user), Version(35, _not_in_user_namespace(_run_as_user)))),
    Check(
        "seccompProfile_restricted",
        RESTRICTED,
        (
            Version(19, _seccomp_restricted, ("seccompProfile_baseline",)),
            Version(25, _not_on_windows(_seccomp_restricted), ("seccompProfile_baseline",)),
        ),
    ),
)


@lru_cache(maxsize=128)
def checks(level: str, minor: int) -> tuple[CheckPod, ...]:
    """Return the checks for a level and version: the baseline ones, then the restricted ones, each sorted by name."""
    by_id: dict[str, Version] = {}
    for check in sorted(CHECKS, key=lambda c: (c.level, c.id)):
        if check.level == RESTRICTED and level != RESTRICTED:
            continue
        applicable = [v for v in check.versions if v.minor <= minor]
        if applicable:
            by_id[check.id] = applicable[-1]
    overridden = {name for version in by_id.values() for name in version.overrides}
    return tuple(version.check for name, version in by_id.items() if name not in overridden)


def violations(level: str, minor: int | None, metadata: v1.ObjectMeta, spec: v1.PodSpec) -> list[Violation]:
    """Return a pod's violations of a Pod Security level; ``minor`` None means the latest version."""
    if level not in (BASELINE, RESTRICTED):
        return []
    version = NEWEST if minor is None else min(minor, NEWEST)
    results = (check(metadata, spec) for check in checks(level, version))
    return [violation for violation in results if violation is not None]
