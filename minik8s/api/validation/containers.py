"""Validation of containers, init containers and ephemeral containers. Upstream: ``validateContainers`` and its
siblings.

Parts of a container are validated in ``environment``, ``mounts``, ``probes``, ``resource_rules`` and ``security``.
"""

from typing import Final

from minik8s.api.validation.environment import ENV_VARIABLE, validate_env_from
from minik8s.api.validation.mounts import Volumes, validate_devices, validate_mounts
from minik8s.api.validation.probes import PROBES, validate_lifecycle, validate_probes
from minik8s.api.validation.resource_rules import validate_resources
from minik8s.api.validation.rules import Field, Items, Table
from minik8s.api.validation.security import validate_container_security
from minik8s.apimachinery import names, v1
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
from minik8s.util.preemption import checkpoint

PROTOCOLS = ("SCTP", "TCP", "UDP")
PULL_POLICIES = ("Always", "IfNotPresent", "Never")
_RESIZE_RESOURCES = ("cpu", "memory")
_RESIZE_POLICIES = ("NotRequired", "RestartContainer")
_INIT_FORBIDDEN = "may not be set for init containers without restartPolicy=Always"
_EPHEMERAL = "cannot be set for an Ephemeral Container"
_MAX_RESTART_RULES = 20
_MAX_EXIT_CODES = 255
_NOT_EPHEMERAL: Final = (
    "ports",
    "resources",
    "resizePolicy",
    "restartPolicy",
    "restartPolicyRules",
    *PROBES,
    "lifecycle",
)


# --- ports ------------------------------------------------------------------------------------------------------


_PORT = Table(
    Field("containerPort", need=True, form=names.port_number),
    Field("hostPort", form=names.port_number),
    Field("protocol", need=True, choices=PROTOCOLS),
)


def _validate_ports(ports: list[v1.ContainerPort], path: str) -> list[FieldError]:
    errors: list[FieldError] = []
    seen: set[str] = set()
    for i, port in enumerate(ports):
        item_path = f"{path}[{i}]"
        if name := port.get("name"):
            problems = names.port_name(name)
            errors += [invalid_value(f"{item_path}.name", name, problem) for problem in problems]
            if not problems and name in seen:
                errors.append(duplicate(f"{item_path}.name", name))
            seen.add(name)
        errors += _PORT(port, item_path)
    return errors


def _validate_host_ports(containers: list[v1.Container], path: str) -> list[FieldError]:
    errors: list[FieldError] = []
    seen: set[str] = set()
    for i, container in enumerate(containers):
        for j, port in enumerate(container.get("ports") or ()):
            if not port.get("hostPort"):
                continue
            host_port = f"{port.get('protocol')}/{port.get('hostIP', '')}/{port['hostPort']}"
            if host_port in seen:
                errors.append(duplicate(f"{path}[{i}].ports[{j}].hostPort", host_port))
            seen.add(host_port)
    return errors


# --- containers ------------------------------------------------------------------------------------------------


class PodContext:
    """The pod-level settings that container validation depends on."""

    __slots__ = ("claims", "grace_period", "host_users", "restart_policy", "volumes")

    def __init__(self, spec: v1.PodSpec, volumes: Volumes) -> None:
        self.volumes = volumes
        self.grace_period: int | None = spec.get("terminationGracePeriodSeconds")
        self.restart_policy: str = spec.get("restartPolicy", "")
        self.host_users = spec.get("hostUsers") is not False
        self.claims = frozenset(c["name"] for c in spec.get("resourceClaims") or () if c.get("name"))


def validate_containers(spec: v1.PodSpec, volumes: Volumes, path: str) -> list[FieldError]:
    """Validate all containers and init containers of a pod spec."""
    containers = spec.get("containers") or []
    pod = PodContext(spec, volumes)
    errors = [] if containers else [required(f"{path}.containers")]
    seen: set[str] = set()
    for i, container in enumerate(containers):
        item_path = f"{path}.containers[{i}]"
        errors += _validate_regular_container(container, pod, seen, item_path)
    errors += _validate_host_ports(containers, f"{path}.containers")
    for i, container in enumerate(spec.get("initContainers") or ()):
        item_path = f"{path}.initContainers[{i}]"
        errors += _validate_container(container, pod, item_path)
        errors += _validate_restart_policy(container, item_path)
        errors += _validate_unique_name(container, seen, item_path)
        # init containers run in sequence, so their ports cannot conflict
        errors += _validate_host_ports([container], f"{path}.initContainers")
        errors += _validate_init_container(container, pod, item_path)
    return errors


def _validate_regular_container(
    container: v1.Container, pod: PodContext, seen: set[str], path: str
) -> list[FieldError]:
    """Validate a container that is neither an init container nor ephemeral."""
    errors = _validate_container(container, pod, path)
    errors += _validate_unique_name(container, seen, path)
    if "lifecycle" in container:
        errors += validate_lifecycle(container, pod.grace_period, path)
    errors += validate_probes(container, path)
    errors += _validate_restart_policy(container, path)
    return errors


def _validate_unique_name(container: v1.Container, seen: set[str], path: str) -> list[FieldError]:
    name = container.get("name", "")
    if name and name in seen:
        return [duplicate(f"{path}.name", name)]
    seen.add(name)
    return []


def _validate_restart_policy(container: v1.Container, path: str) -> list[FieldError]:
    """Validate a container's own ``restartPolicy`` and its ``restartPolicyRules``."""
    if container.get("restartPolicyRules") and "restartPolicy" not in container:
        detail = "must specify restartPolicy when restart rules are used"
        return [required(f"{path}.restartPolicy", detail), *_RESTART(container, path)]
    return _RESTART(container, path)


def _validate_restart_rules(rules: list[v1.ContainerRestartRule], path: str) -> list[FieldError]:
    errors = [too_many(path, len(rules), _MAX_RESTART_RULES)] if len(rules) > _MAX_RESTART_RULES else []
    for i, rule in enumerate(rules):
        errors += _RESTART_RULE(rule, f"{path}[{i}]")
    return errors


_RESTART_RULE = Table(
    Field("action", choices=("Restart", "RestartAllContainers"), unset=""),
    Field(
        "exitCodes",
        need="must be specified",
        rule=Table(
            Field("operator", choices=("In", "NotIn"), unset=""),
            Field(
                "values",
                rule=lambda codes, path: (
                    [too_many(path, len(codes), _MAX_EXIT_CODES)] if len(codes) > _MAX_EXIT_CODES else []
                ),
            ),
        ),
    ),
)
_RESTART = Table(
    Field("restartPolicy", choices=("Always", "Never", "OnFailure")),
    Field("restartPolicyRules", rule=_validate_restart_rules),
)


def _validate_init_container(container: v1.Container, pod: PodContext, path: str) -> list[FieldError]:
    """Validate an init container's probes and lifecycle hooks, which only a sidecar may have."""
    if container.get("restartPolicy") == "Always":
        errors = validate_lifecycle(container, pod.grace_period, path)
        return errors + validate_probes(container, path)
    return [
        forbidden_field(f"{path}.{field}", _INIT_FORBIDDEN) for field in ("lifecycle", *PROBES) if field in container
    ]


def validate_ephemeral_containers(spec: v1.PodSpec, volumes: Volumes, path: str) -> list[FieldError]:
    """Validate a pod's ephemeral containers. Their names must be unique in the pod, and they may not set fields such as
    ports, resources, probes or lifecycle hooks.
    """
    if not spec.get("ephemeralContainers"):
        return []
    pod = PodContext(spec, volumes)
    containers = (*(spec.get("containers") or ()), *(spec.get("initContainers") or ()))
    targets = {container.get("name", "") for container in containers}
    seen = set(targets)
    errors: list[FieldError] = []
    for i, container in enumerate(spec["ephemeralContainers"]):
        item_path = f"{path}.ephemeralContainers[{i}]"
        errors += _validate_container(container, pod, item_path)
        errors += validate_image_whitespace(container, item_path)
        errors += _validate_unique_name(container, seen, item_path)
        target = container.get("targetContainerName")
        if target and target not in targets:
            errors.append(not_found_value(f"{item_path}.targetContainerName", target))
        for field in _NOT_EPHEMERAL:
            if container.get(field) or (field in container and field != "resources"):
                errors.append(forbidden_field(f"{item_path}.{field}", _EPHEMERAL))
        for j, mount in enumerate(container.get("volumeMounts") or ()):
            subpaths = [field for field in ("subPath", "subPathExpr") if mount.get(field)]
            errors += [forbidden_field(f"{item_path}.volumeMounts[{j}].{field}", _EPHEMERAL) for field in subpaths]
    return errors


def validate_image_whitespace(container: v1.Container, path: str) -> list[FieldError]:
    """Reject whitespace around an image name. Checked only for pods, because stored templates may have it."""
    image = container.get("image", "")
    if image.strip() == image:
        return []
    return [invalid_value(f"{path}.image", image, "must not have leading or trailing whitespace")]


_CONTAINER = Table(
    Field("name", need=True, form=names.dns1123_label),
    Field("image", need=True),
    Field("terminationMessagePolicy", need=True, choices=("File", "FallbackToLogsOnError")),
    Field("ports", rule=_validate_ports),
    Items("env", rule=ENV_VARIABLE),
    Field("envFrom", rule=validate_env_from),
)
_PULL_POLICY = Table(Field("imagePullPolicy", need=True, choices=PULL_POLICIES))


def _validate_container(container: v1.Container, pod: PodContext, path: str) -> list[FieldError]:
    """Validate the fields common to regular, init and ephemeral containers."""
    checkpoint()
    errors = _CONTAINER(container, path) + _validate_volume_use(container, pod, path)
    errors += _PULL_POLICY(container, path)
    if resources := container.get("resources"):
        errors += validate_resources(resources, f"{path}.resources", pod.claims)
    if resizes := container.get("resizePolicy"):
        errors += _validate_resize_policy(resizes, pod.restart_policy, f"{path}.resizePolicy")
    if context := container.get("securityContext"):
        errors += validate_container_security(context, f"{path}.securityContext", host_users=pod.host_users)
    return errors


def _validate_volume_use(container: v1.Container, pod: PodContext, path: str) -> list[FieldError]:
    errors: list[FieldError] = []
    if "env" in container:
        errors += _validate_env_files(container["env"], pod.volumes, f"{path}.env")
    if "volumeMounts" in container:
        errors += validate_mounts(container, pod.volumes, f"{path}.volumeMounts")
    if "volumeDevices" in container:
        errors += validate_devices(container, pod.volumes, f"{path}.volumeDevices")
    return errors


def _validate_env_files(variables: list[v1.EnvVar], volumes: Volumes, path: str) -> list[FieldError]:
    """Validate that each ``fileKeyRef`` names an emptyDir volume, where an earlier container can write the file."""
    errors: list[FieldError] = []
    for i, variable in enumerate(variables):
        reference = (variable.get("valueFrom") or {}).get("fileKeyRef")
        if reference is None:
            continue
        name = reference.get("volumeName", "")
        volume_name_path = f"{path}[{i}].valueFrom.fileKeyRef.volumeName"
        if name not in volumes:
            errors.append(not_found_value(volume_name_path, name))
        elif "emptyDir" not in volumes[name]:
            errors.append(invalid_value(volume_name_path, name, "referenced volume must be of type emptyDir"))
    return errors


def _validate_resize_policy(
    policies: list[v1.ContainerResizePolicy], restart_policy: str, path: str
) -> list[FieldError]:
    errors: list[FieldError] = []
    seen: set[str] = set()
    for i, entry in enumerate(policies):
        name = entry.get("resourceName", "")
        policy = entry.get("restartPolicy", "")
        if name in seen:
            errors.append(duplicate(f"{path}[{i}]", name))
        seen.add(name)
        for value, supported in ((name, _RESIZE_RESOURCES), (policy, _RESIZE_POLICIES)):
            if not value:
                errors.append(required(path))
            elif value not in supported:
                errors.append(not_supported(path, value, supported))
        if restart_policy == "Never" and policy != "NotRequired":
            errors.append(invalid_value(path, policy, "must be 'NotRequired' when `restartPolicy` is 'Never'"))
    return errors
