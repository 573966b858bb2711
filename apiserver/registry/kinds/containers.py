"""Validation of containers, init containers and ephemeral containers. Upstream: ``validateContainers`` and its
siblings.

Parts of a container are validated in ``environment``, ``mounts``, ``probes``, ``resource_rules`` and ``security``.
"""

from minik8s.apimachinery import names
from minik8s.apimachinery.errors import (
    FieldError,
    duplicate,
    forbidden_field,
    invalid_value,
    not_found_value,
    not_supported,
    required,
    too_many,
)
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.registry.kinds.environment import ENV_VARIABLE, validate_env_from
from minik8s.apiserver.registry.kinds.mounts import Volumes, validate_devices, validate_mounts
from minik8s.apiserver.registry.kinds.probes import PROBES, validate_lifecycle, validate_probes
from minik8s.apiserver.registry.kinds.resource_rules import validate_resources
from minik8s.apiserver.registry.kinds.security import validate_container_security
from minik8s.apiserver.registry.rules import Field, Items, Table

PROTOCOLS = ("SCTP", "TCP", "UDP")
PULL_POLICIES = ("Always", "IfNotPresent", "Never")
_RESIZE_RESOURCES = ("cpu", "memory")
_RESIZE_POLICIES = ("NotRequired", "RestartContainer")
_INIT_FORBIDDEN = "may not be set for init containers without restartPolicy=Always"
_EPHEMERAL = "cannot be set for an Ephemeral Container"
_MAX_RULES = 20
_MAX_CODES = 255
_NOT_EPHEMERAL = ("ports", "resources", "resizePolicy", "restartPolicy", "restartPolicyRules", *PROBES, "lifecycle")


# --- ports ------------------------------------------------------------------------------------------------------


_PORT = Table(
    Field("containerPort", need=True, form=names.port_number),
    Field("hostPort", form=names.port_number),
    Field("protocol", need=True, choices=PROTOCOLS),
)


def _ports(ports: list[Object], path: str) -> list[FieldError]:
    found: list[FieldError] = []
    seen: set[str] = set()
    for i, port in enumerate(ports):
        where = f"{path}[{i}]"
        if name := port.get("name"):
            problems = names.port_name(name)
            found += [invalid_value(f"{where}.name", name, p) for p in problems]
            if not problems and name in seen:
                found.append(duplicate(f"{where}.name", name))
            seen.add(name)
        found += _PORT(port, where)
    return found


def _host_ports(containers: list[Object], path: str) -> list[FieldError]:
    found: list[FieldError] = []
    seen: set[str] = set()
    for i, container in enumerate(containers):
        for j, port in enumerate(container.get("ports") or ()):
            if not port.get("hostPort"):
                continue
            taken = f"{port.get('protocol')}/{port.get('hostIP', '')}/{port['hostPort']}"
            if taken in seen:
                found.append(duplicate(f"{path}[{i}].ports[{j}].hostPort", taken))
            seen.add(taken)
    return found


# --- containers ------------------------------------------------------------------------------------------------


class PodContext:
    """The pod-level settings that container validation depends on."""

    __slots__ = ("claims", "grace_period", "host_users", "restart_policy", "volumes")

    def __init__(self, spec: Object, volumes: Volumes) -> None:
        self.volumes = volumes
        self.grace_period: int | None = spec.get("terminationGracePeriodSeconds")
        self.restart_policy: str = spec.get("restartPolicy", "")
        self.host_users = spec.get("hostUsers") is not False
        self.claims = frozenset(c["name"] for c in spec.get("resourceClaims") or () if c.get("name"))


def validate_containers(spec: Object, volumes: Volumes, path: str) -> list[FieldError]:
    """Validate all containers and init containers of a pod spec."""
    containers = spec.get("containers") or []
    around = PodContext(spec, volumes)
    found = [] if containers else [required(f"{path}.containers")]
    seen: set[str] = set()
    for i, container in enumerate(containers):
        where = f"{path}.containers[{i}]"
        found += _regular(container, around, seen, where)
    found += _host_ports(containers, f"{path}.containers")
    for i, container in enumerate(spec.get("initContainers") or ()):
        where = f"{path}.initContainers[{i}]"
        found += _container(container, around, where)
        found += _restart(container, where)
        found += _name_is_new(container, seen, where)
        # init containers run in sequence, so their ports cannot conflict
        found += _host_ports([container], f"{path}.initContainers")
        found += _init(container, around, where)
    return found


def _regular(container: Object, around: PodContext, seen: set[str], path: str) -> list[FieldError]:
    """Validate a container that is neither an init container nor ephemeral."""
    found = _container(container, around, path)
    found += _name_is_new(container, seen, path)
    if "lifecycle" in container:
        found += validate_lifecycle(container, around.grace_period, path)
    found += validate_probes(container, path)
    found += _restart(container, path)
    return found


def _name_is_new(container: Object, seen: set[str], path: str) -> list[FieldError]:
    name = container.get("name", "")
    if name and name in seen:
        return [duplicate(f"{path}.name", name)]
    seen.add(name)
    return []


def _restart(container: Object, path: str) -> list[FieldError]:
    """Validate a container's own ``restartPolicy`` and its ``restartPolicyRules``."""
    if container.get("restartPolicyRules") and "restartPolicy" not in container:
        detail = "must specify restartPolicy when restart rules are used"
        return [required(f"{path}.restartPolicy", detail), *_RESTART(container, path)]
    return _RESTART(container, path)


def _restart_rules(rules: list[Object], path: str) -> list[FieldError]:
    found = [too_many(path, len(rules), _MAX_RULES)] if len(rules) > _MAX_RULES else []
    return found + [error for i, rule in enumerate(rules) for error in _RESTART_RULE(rule, f"{path}[{i}]")]


_RESTART_RULE = Table(
    Field("action", choices=("Restart", "RestartAllContainers"), unset=""),
    Field(
        "exitCodes",
        need="must be specified",
        rule=Table(
            Field("operator", choices=("In", "NotIn"), unset=""),
            Field(
                "values",
                rule=lambda codes, path: [too_many(path, len(codes), _MAX_CODES)] if len(codes) > _MAX_CODES else [],
            ),
        ),
    ),
)
_RESTART = Table(
    Field("restartPolicy", choices=("Always", "Never", "OnFailure")), Field("restartPolicyRules", rule=_restart_rules)
)


def _init(container: Object, around: PodContext, path: str) -> list[FieldError]:
    if container.get("restartPolicy") == "Always":
        found = validate_lifecycle(container, around.grace_period, path)
        return found + validate_probes(container, path)
    return [forbidden_field(f"{path}.{f}", _INIT_FORBIDDEN) for f in ("lifecycle", *PROBES) if f in container]


def validate_ephemeral_containers(spec: Object, volumes: Volumes, path: str) -> list[FieldError]:
    """Validate a pod's ephemeral containers. Their names must be unique in the pod, and they may not set fields such as
    ports, resources, probes or lifecycle hooks.
    """
    if not spec.get("ephemeralContainers"):
        return []
    around = PodContext(spec, volumes)
    targets = {c.get("name", "") for f in ("containers", "initContainers") for c in spec.get(f) or ()}
    seen = set(targets)
    found: list[FieldError] = []
    for i, container in enumerate(spec["ephemeralContainers"]):
        where = f"{path}.ephemeralContainers[{i}]"
        found += _container(container, around, where)
        found += image_is_trimmed(container, where)
        found += _name_is_new(container, seen, where)
        target = container.get("targetContainerName")
        if target and target not in targets:
            found.append(not_found_value(f"{where}.targetContainerName", target))
        found += [forbidden_field(f"{where}.{f}", _EPHEMERAL) for f in _NOT_EPHEMERAL if container.get(f)]
        for j, mount in enumerate(container.get("volumeMounts") or ()):
            given = [f for f in ("subPath", "subPathExpr") if mount.get(f)]
            found += [forbidden_field(f"{where}.volumeMounts[{j}].{f}", _EPHEMERAL) for f in given]
    return found


def image_is_trimmed(container: Object, path: str) -> list[FieldError]:
    """Reject whitespace around an image name. Checked only for pods, because stored templates may have it."""
    image = container.get("image", "")
    if image.strip() == image:
        return []
    return [invalid_value(f"{path}.image", image, "must not have leading or trailing whitespace")]


_CONTAINER = Table(
    Field("name", need=True, form=names.dns1123_label),
    Field("image", need=True),
    Field("terminationMessagePolicy", need=True, choices=("File", "FallbackToLogsOnError")),
    Field("ports", rule=_ports),
    Items("env", rule=ENV_VARIABLE),
    Field("envFrom", rule=validate_env_from),
)
_PULL_POLICY = Table(Field("imagePullPolicy", need=True, choices=PULL_POLICIES))


def _container(container: Object, around: PodContext, path: str) -> list[FieldError]:
    """Validate the fields common to regular, init and ephemeral containers."""
    found = _CONTAINER(container, path) + _volume_use(container, around, path)
    found += _PULL_POLICY(container, path)
    if resources := container.get("resources"):
        found += validate_resources(resources, f"{path}.resources", around.claims)
    if resizes := container.get("resizePolicy"):
        found += _resize(resizes, around.restart_policy, f"{path}.resizePolicy")
    if context := container.get("securityContext"):
        found += validate_container_security(context, f"{path}.securityContext", host_users=around.host_users)
    return found


def _volume_use(container: Object, around: PodContext, path: str) -> list[FieldError]:
    found: list[FieldError] = []
    if "env" in container:
        found += _env_files(container["env"], around.volumes, f"{path}.env")
    if "volumeMounts" in container:
        found += validate_mounts(container, around.volumes, f"{path}.volumeMounts")
    if "volumeDevices" in container:
        found += validate_devices(container, around.volumes, f"{path}.volumeDevices")
    return found


def _env_files(variables: list[Object], volumes: Volumes, path: str) -> list[FieldError]:
    """Validate that each ``fileKeyRef`` names an emptyDir volume, where an earlier container can write the file."""
    found: list[FieldError] = []
    for i, variable in enumerate(variables):
        reference = (variable.get("valueFrom") or {}).get("fileKeyRef")
        if reference is None:
            continue
        name = reference.get("volumeName", "")
        where = f"{path}[{i}].valueFrom.fileKeyRef.volumeName"
        if name not in volumes:
            found.append(not_found_value(where, name))
        elif "emptyDir" not in volumes[name]:
            found.append(invalid_value(where, name, "referenced volume must be of type emptyDir"))
    return found


def _resize(policies: list[Object], restart_policy: str, path: str) -> list[FieldError]:
    found: list[FieldError] = []
    seen: set[str] = set()
    for i, entry in enumerate(policies):
        name = entry.get("resourceName", "")
        policy = entry.get("restartPolicy", "")
        if name in seen:
            found.append(duplicate(f"{path}[{i}]", name))
        seen.add(name)
        for value, supported in ((name, _RESIZE_RESOURCES), (policy, _RESIZE_POLICIES)):
            if not value:
                found.append(required(path))
            elif value not in supported:
                found.append(not_supported(path, value, supported))
        if restart_policy == "Never" and policy != "NotRequired":
            found.append(invalid_value(path, policy, "must be 'NotRequired' when `restartPolicy` is 'Never'"))
    return found
