"""References to objects, and what federation knows about particular kinds. Upstream: Karmada's resource interpreter."""

import hashlib
from typing import NamedTuple, override

from minik8s.apimachinery import meta, names
from minik8s.apimachinery.meta import Object
from minik8s.kubeclient.federation import GROUP, NAMESPACE


class Kind(NamedTuple):
    """An API group and a kind. The version is left out: all versions are the same objects."""

    group: str
    name: str

    @classmethod
    def from_object(cls, typed: Object) -> Kind:
        """Return the kind of anything with ``apiVersion`` and ``kind``: an object, a reference or a selector."""
        return cls(typed["apiVersion"].rpartition("/")[0], typed["kind"])


class Ref(NamedTuple):
    """Identifies a template, and equally its copies."""

    kind: Kind
    namespace: str
    name: str

    @classmethod
    def from_object(cls, obj: Object) -> Ref:
        """Return the reference to an object."""
        return cls(Kind.from_object(obj), meta.namespace(obj), meta.name(obj))

    @classmethod
    def bound_by(cls, binding: Object) -> Ref:
        """Return the reference to a ResourceBinding's template."""
        resource = binding["spec"]["resource"]
        return cls(Kind.from_object(resource), meta.namespace(binding), resource["name"])

    @classmethod
    def parse(cls, text: str) -> Ref:
        """Parse the string form of a reference."""
        group, kind, namespace, name = text.split("/", 3)
        return cls(Kind(group, kind), namespace, name)

    @override
    def __str__(self) -> str:
        return "/".join((*self.kind, self.namespace, self.name))

    @property
    def key(self) -> str:
        """The object's key in an informer."""
        return f"{self.namespace}/{self.name}"

    @property
    def binding_name(self) -> str:
        """The ResourceBinding's name: ``web-deployment``, with a hash where that could be invalid or ambiguous."""
        plain = f"{self.name}-{self.kind.name.lower()}"
        built_in = "." not in self.kind.group or self.kind.group.endswith(".k8s.io")
        if built_in and not names.dns1123_subdomain(plain):
            return plain
        readable = "".join(c if c.isascii() and c.isalnum() else "-" for c in plain.lower())[:200].lstrip("-")
        return f"{readable or 'x'}-{hashlib.sha256(str(self).encode()).hexdigest()[:8]}"


CONFIG_MAP = Kind("", "ConfigMap")
SECRET = Kind("", "Secret")
SERVICE = Kind("", "Service")
SERVICE_ACCOUNT = Kind("", "ServiceAccount")
CLAIM = Kind("", "PersistentVolumeClaim")
DEPLOYMENT = Kind("apps", "Deployment")
STATEFUL_SET = Kind("apps", "StatefulSet")
DAEMON_SET = Kind("apps", "DaemonSet")
JOB = Kind("batch", "Job")
CRON_JOB = Kind("batch", "CronJob")

#: Workloads whose ``spec.replicas`` can be divided.
SCALABLE = frozenset({DEPLOYMENT, STATEFUL_SET})
#: Workloads that run whole in one member when the policy says Divided.
INDIVISIBLE = frozenset({JOB, CRON_JOB})
WORKLOADS = SCALABLE | INDIVISIBLE | {DAEMON_SET}
#: What pods refer to by name.
DEPENDENCIES = frozenset({CONFIG_MAP, SECRET, SERVICE, SERVICE_ACCOUNT, CLAIM})
#: The hub would run these itself, and cannot be told not to.
_ALWAYS_RUN = frozenset({Kind("", "Pod"), Kind("", "ReplicationController"), Kind("apps", "ReplicaSet")})


def unsupported_kind(kind: Kind) -> str:
    """Return why objects of a kind cannot be propagated, or an empty string if they can."""
    if kind in _ALWAYS_RUN:
        return f"a {kind.name} would also run in the hub: use a Deployment or a Job"
    return f"a {kind.name} belongs to the hub" if kind.group == GROUP else ""


def is_reserved_namespace(namespace: str) -> bool:
    """Return whether a namespace holds a cluster's own objects, which are never propagated."""
    return namespace == NAMESPACE or namespace.startswith("kube-")


def is_propagatable(obj: Object) -> bool:
    """Return whether an object may be propagated. Objects that every cluster creates for itself may not."""
    ref = Ref.from_object(obj)
    if not ref.namespace or is_reserved_namespace(ref.namespace) or unsupported_kind(ref.kind):
        return False
    if ref.kind in WORKLOADS and meta.controller_of(obj):
        return False  # such as the Job of a CronJob
    is_in_every_namespace = (ref.kind, ref.name) in ((CONFIG_MAP, "kube-root-ca.crt"), (SERVICE_ACCOUNT, "default"))
    is_api_server = ref == (SERVICE, "default", "kubernetes")
    is_token = ref.kind == SECRET and obj.get("type") == "kubernetes.io/service-account-token"
    return not (is_in_every_namespace or is_api_server or is_token)


def will_propagate(template: Object | None) -> bool:
    """Return whether an object exists in the hub, is not being deleted, and may be a template."""
    return template is not None and not meta.is_deleting(template) and is_propagatable(template)


def pod_template(obj: Object) -> Object | None:
    """Return the pod template of a workload, or None for other kinds."""
    kind = Kind.from_object(obj)
    if kind not in WORKLOADS:
        return None
    return (obj["spec"]["jobTemplate"] if kind == CRON_JOB else obj)["spec"]["template"]


def is_finished(obj: Object) -> bool:
    """Return whether an object is a Job that has completed or failed."""
    return Kind.from_object(obj) == JOB and any(meta.condition_is_true(obj, end) for end in ("Complete", "Failed"))
