"""The PodSecurity plugin: applies the Pod Security Standards that a namespace's labels select.

Pods that violate the enforced standard are rejected. Workloads whose template violates it only get a warning, as
they may still be changed. The checks are in ``podstandards``. Upstream: ``k8s.io/pod-security-admission/admission``.
"""

import re
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import Any, NamedTuple, cast, override

from minik8s.apimachinery import errors, meta, v1
from minik8s.apimachinery.errors import FieldError, invalid_value, quote
from minik8s.apimachinery.meta import ReadOnlyObject
from minik8s.apiserver.admission.chain import Attributes, Plugin
from minik8s.apiserver.admission.lister import Lister
from minik8s.apiserver.admission.podstandards import BASELINE, RESTRICTED, Violation, violations
from minik8s.apiserver.endpoint import Endpoint

PRIVILEGED = "privileged"
#: From the loosest to the strictest.
LEVELS = (PRIVILEGED, BASELINE, RESTRICTED)
_PREFIX = "pod-security.kubernetes.io/"
_MODES = ("enforce", "audit", "warn")
_VERSION = re.compile(r"v1\.(0|[1-9][0-9]*)")
#: A change of a namespace's labels is checked against this many of its pods.
_MAX_PODS = 3000
#: The path of the pod template in each workload kind.
_TEMPLATES: dict[tuple[str, str], tuple[str, ...]] = {
    ("", "pods"): (),
    ("", "podtemplates"): ("template",),
    ("", "replicationcontrollers"): ("spec", "template"),
    ("apps", "replicasets"): ("spec", "template"),
    ("apps", "deployments"): ("spec", "template"),
    ("apps", "statefulsets"): ("spec", "template"),
    ("apps", "daemonsets"): ("spec", "template"),
    ("batch", "jobs"): ("spec", "template"),
    ("batch", "cronjobs"): ("spec", "jobTemplate", "spec", "template"),
}
_IGNORED_SUBRESOURCES = frozenset(("exec", "attach", "binding", "eviction", "log", "portforward", "proxy", "status"))


class Standard(NamedTuple):
    """A Pod Security level at a Kubernetes minor version; ``minor`` None means the latest."""

    level: str
    minor: int | None

    @override
    def __str__(self) -> str:
        version = "latest" if self.minor is None else f"v1.{self.minor}"
        return f"{self.level}:{version}"


class Policy(NamedTuple):
    enforce: Standard = Standard(PRIVILEGED, None)
    audit: Standard = Standard(PRIVILEGED, None)
    warn: Standard = Standard(PRIVILEGED, None)

    @property
    def levels(self) -> set[str]:
        return {self.enforce.level, self.audit.level, self.warn.level}


@dataclass(frozen=True)
class Settings:
    """The plugin's configuration: the policy for unlabelled namespaces, and the exemptions."""

    defaults: Policy = field(default_factory=Policy)
    usernames: frozenset[str] = frozenset()
    namespaces: frozenset[str] = frozenset()
    runtime_classes: frozenset[str] = frozenset()


def settings(configuration: ReadOnlyObject) -> Settings:
    """Parse a ``PodSecurityConfiguration``, or raise ValueError."""
    defaults = configuration.get("defaults") or {}
    exemptions = configuration.get("exemptions") or {}
    unknown = set(defaults) - {mode + suffix for mode in _MODES for suffix in ("", "-version")}
    if unknown:
        raise ValueError(f"PodSecurityConfiguration: defaults has no field {', '.join(sorted(unknown))}")
    labels = {_PREFIX + field: str(value) for field, value in defaults.items() if value}
    labels.setdefault(_PREFIX + "warn", PRIVILEGED)  # here the warn level does not default to the enforce level
    policy, label_errors = policy_of(labels, Policy())
    if label_errors:
        raise ValueError("PodSecurityConfiguration: " + errors.aggregate(map(str, label_errors)))
    return Settings(
        policy,
        frozenset(exemptions.get("usernames") or ()),
        frozenset(exemptions.get("namespaces") or ()),
        frozenset(exemptions.get("runtimeClasses") or ()),
    )


def policy_of(labels: dict[str, str], defaults: Policy) -> tuple[Policy, list[FieldError]]:
    """Parse a namespace's Pod Security labels. Return the policy that they select, and an error for each invalid label.

    ``defaults`` applies where a label is absent. An invalid ``enforce`` label selects the strictest level.
    """
    label_errors: list[FieldError] = []
    if not labels:
        return defaults, label_errors
    standards: dict[str, Standard] = {}
    valid_level: set[str] = set()
    for mode in _MODES:
        level, minor = getattr(defaults, mode)
        label_level = labels.get(_PREFIX + mode)
        if label_level is not None:
            if label_level in LEVELS:
                level = label_level
                valid_level.add(mode)
            else:
                level = RESTRICTED if mode == "enforce" else PRIVILEGED
                label_errors.append(_invalid_label(mode, label_level, f"must be one of {', '.join(LEVELS)}"))
        version = labels.get(f"{_PREFIX}{mode}-version")
        if version is not None:
            match = _VERSION.fullmatch(version)
            minor = int(match[1]) if match else None
            if not match and version != "latest":
                label_errors.append(_invalid_label(f"{mode}-version", version, 'must be "latest" or "v1.x"'))
        standards[mode] = Standard(level, minor)

    enforce = standards["enforce"]
    warn = standards["warn"]
    warn_follows_enforce = _PREFIX + "warn" not in labels and "enforce" in valid_level
    if warn_follows_enforce and LEVELS.index(enforce.level) > LEVELS.index(warn.level):
        minor = warn.minor if f"{_PREFIX}warn-version" in labels else enforce.minor
        standards["warn"] = Standard(enforce.level, minor)
    return Policy(**standards), label_errors


def _invalid_label(label: str, value: str, why: str) -> FieldError:
    return invalid_value(f"metadata.labels[{_PREFIX}{label}]", value, why)


class PodSecurity(Plugin):
    resources = frozenset({"namespaces", *(plural for _, plural in _TEMPLATES)})

    def __init__(
        self,
        endpoint: Endpoint,
        namespaces: Lister[v1.Namespace],
        pods: Callable[[str], list[v1.Pod]],
        configured: Settings | None = None,
    ) -> None:
        self._endpoint = endpoint
        self._namespaces = namespaces
        self._pods = pods
        self._settings = configured or Settings()

    @override
    async def validate(self, attributes: Attributes[Any]) -> None:
        resource = attributes.resource
        if (resource.group, resource.plural) == ("", "namespaces"):
            if not attributes.subresource:
                self._validate_namespace(attributes)
            return
        path = _TEMPLATES.get((resource.group, resource.plural))
        if path is None or attributes.namespace in self._settings.namespaces:
            return
        if attributes.subresource and (path or attributes.subresource in _IGNORED_SUBRESOURCES):
            return
        if attributes.user.name in self._settings.usernames:
            return
        policy = await self._policy(attributes.namespace)
        if policy is not None and attributes.obj is not None:
            self._evaluate(attributes, policy, path)

    async def _policy(self, namespace: str) -> Policy | None:
        """Return the namespace's policy, or None if nothing needs checking; that common case does not decode the
        namespace.
        """
        body = self._namespaces.body(namespace)
        if body is None:
            live = await self._endpoint.read_from_store(namespace)  # it may just have been created, with its labels
            namespace_object = cast(v1.Namespace, live[0]) if live is not None else None
        else:
            namespace_object = self._namespaces.get(namespace) if _PREFIX.encode() in body else None
        labels = (namespace_object["metadata"].get("labels") or {}) if namespace_object else {}
        policy, label_errors = policy_of(labels, self._settings.defaults)
        return policy if label_errors or policy.levels != {PRIVILEGED} else None

    def _evaluate(self, attributes: Attributes[Any], policy: Policy, path: tuple[str, ...]) -> None:
        """Check the pod, or the template at ``path``. Only a pod is rejected; both may get a warning."""
        value = attributes.obj
        for step in path:
            value = (value or {}).get(step)
        pod: v1.Pod | v1.PodTemplateSpec | None = value
        if pod is None:
            return
        enforced = not path
        if enforced and attributes.operation == "UPDATE" and not _is_significant_update(pod, attributes.old):
            return
        metadata = pod.get("metadata") or {}
        spec = pod.get("spec") or {}
        if spec.get("runtimeClassName") in self._settings.runtime_classes:
            return
        if enforced and (violated := violations(*policy.enforce, metadata, spec)):
            why = f"violates PodSecurity {quote(str(policy.enforce))}: {_format_violations(violated)}"
            raise attributes.forbidden(why)
        if violated := violations(*policy.warn, metadata, spec):
            attributes.warnings.append(
                f"would violate PodSecurity {quote(str(policy.warn))}: {_format_violations(violated)}"
            )

    # --- namespaces

    def _validate_namespace(self, attributes: Attributes[v1.Namespace]) -> None:
        """Validate a namespace's Pod Security labels, and warn of existing pods that violate a new level."""
        assert attributes.obj is not None, "an object is created or updated"
        labels = attributes.obj["metadata"].get("labels") or {}
        policy, label_errors = policy_of(labels, self._settings.defaults)
        name = attributes.obj["metadata"]["name"]
        if attributes.operation == "CREATE":
            if label_errors:
                raise errors.invalid(attributes.resource, name, label_errors)
            self._warn_of_exemption(attributes, name, policy, labels)
            return

        old_labels = (attributes.old or {}).get("metadata", {}).get("labels") or {}
        if old_labels == labels:
            return
        old_policy, old_label_errors = policy_of(old_labels, self._settings.defaults)
        if label_errors and label_errors != old_label_errors:
            raise errors.invalid(attributes.resource, name, label_errors)
        new = policy.enforce
        old = old_policy.enforce
        if new == old or new.level == PRIVILEGED:
            return
        if new.minor == old.minor and LEVELS.index(new.level) <= LEVELS.index(old.level):
            return
        if name in self._settings.namespaces:
            self._warn_of_exemption(attributes, name, policy, labels)
        else:
            attributes.warnings += self._warnings_of_pods(name, new)

    def _warn_of_exemption(
        self, attributes: Attributes[v1.Namespace], name: str, policy: Policy, labels: dict[str, str]
    ) -> None:
        if name not in self._settings.namespaces or policy.levels == {PRIVILEGED} or policy == self._settings.defaults:
            return
        ignored = [
            f"{mode}={getattr(policy, mode)}"
            for mode in _MODES
            if getattr(policy, mode).level != PRIVILEGED
            and (_PREFIX + mode in labels or f"{_PREFIX}{mode}-version" in labels)
        ]
        attributes.warnings.append(
            f"namespace {quote(name)} is exempt from Pod Security, "
            f"and the policy ({', '.join(ignored)}) will be ignored"
        )

    def _warnings_of_pods(self, namespace: str, standard: Standard) -> list[str]:
        """Return warnings for existing pods that violate a namespace's new standard, checking one pod of each owner
        first.
        """
        pods = self._distinct_owners_first(self._pods(namespace))
        by_reason: dict[str, list[str]] = {}
        for pod in pods[:_MAX_PODS]:
            violated = violations(*standard, pod["metadata"], pod["spec"])
            if violated:
                by_reason.setdefault(", ".join(v.reason for v in violated), []).append(pod["metadata"]["name"])
        warnings = []
        if len(pods) > _MAX_PODS:
            checked = f"the first {_MAX_PODS} of {len(pods)} existing pods"
            warnings.append(f"new PodSecurity enforce level only checked against {checked}")
        if by_reason:
            level = quote(str(standard))
            warnings.append(
                f"existing pods in namespace {quote(namespace)} violate the new PodSecurity enforce level {level}"
            )
        return warnings + sorted(f"{_and_others(names)}: {reason}" for reason, names in by_reason.items())

    def _distinct_owners_first(self, pods: Iterable[v1.Pod]) -> list[v1.Pod]:
        first: list[v1.Pod] = []
        later: list[v1.Pod] = []
        owners: set[str] = set()
        for pod in pods:
            if pod["spec"].get("runtimeClassName") in self._settings.runtime_classes:
                continue
            owner = meta.controller_of(pod)
            uid = owner["uid"] if owner is not None else ""
            if uid and uid in owners:
                later.append(pod)
            else:
                first.append(pod)
            owners.add(uid)
        return first + later


def _format_violations(violated: list[Violation]) -> str:
    return ", ".join(map(str, violated))


def _and_others(names: list[str]) -> str:
    """Abbreviate a list of pods, as in ``web-0 (and 2 other pods)``."""
    others = len(names) - 1
    if not others:
        return names[0]
    noun = "pod" if others == 1 else "pods"
    return f"{min(names)} (and {others} other {noun})"


def _is_significant_update(new: v1.Pod | v1.PodTemplateSpec, old: v1.Pod | None) -> bool:
    """Return whether a pod update changes an image, and so needs checking. Other container fields are immutable."""
    spec = new.get("spec") or {}
    old_spec: v1.PodSpec = old["spec"] if old else {"containers": []}
    for kind in ("containers", "initContainers"):
        images = [container.get("image") for container in spec.get(kind) or ()]
        old_images = [container.get("image") for container in old_spec.get(kind) or ()]
        if images != old_images:
            return True
    old_ephemeral = {(c.get("name"), c.get("image")) for c in old_spec.get("ephemeralContainers") or ()}
    return any((c.get("name"), c.get("image")) not in old_ephemeral for c in spec.get("ephemeralContainers") or ())
