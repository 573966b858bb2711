"""Tables of the fields that each kustomize transformer changes (field specs), by kind.

They hold kustomize's defaults, and ``configurations`` files can add to them. Upstream:
``api/internal/konfig/builtinpluginconsts`` and ``builtinconfig.TransformerConfig``. The tables deliberately omit
what kustomize omits: for example, renaming a ServiceAccount does not update a ReplicaSet's ``serviceAccountName``.
"""

from collections.abc import Iterable
from typing import NamedTuple

from minik8s.cli.kustomize import fieldspecs, files, spec
from minik8s.cli.kustomize.errors import within
from minik8s.cli.kustomize.fieldspecs import FieldSpec
from minik8s.cli.kustomize.ordering import kind_rank
from minik8s.cli.kustomize.resources import Gvk


class Config(NamedTuple):
    #: By the transformer's name in a ``configurations`` file.
    fields: dict[str, list[FieldSpec]]
    #: For each kind, the fields that name an object of it.
    references: dict[Gvk, list[FieldSpec]]

    def merged(self, other: Config) -> Config:
        fields = dict(self.fields)
        references = dict(self.references)
        for name, specs in other.fields.items():
            both = fieldspecs.merged(fields.get(name, ()), _sorted(specs))
            fields[name] = _sorted(both)
        for gvk, specs in other.references.items():
            if references.get(gvk) is not specs:
                references[gvk] = fieldspecs.merged(references[gvk], specs) if gvk in references else specs
        return Config(fields, dict(sorted(references.items(), key=lambda item: kind_rank(item[0]))))


def _sorted(specs: list[FieldSpec]) -> list[FieldSpec]:
    return sorted(specs, key=lambda field_spec: kind_rank(field_spec.gvk))


def load(root: files.Root, paths: list[str]) -> Config:
    """Return the default transformer configuration merged with these ``configurations`` files."""
    config = DEFAULT
    for path in paths:
        with within(path):
            configuration = spec.decode(files.single_document(root.read(path), ""), spec.CONFIGURATION)
            for entry in configuration.pop("nameReference"):
                config = config.merged(Config({}, {Gvk.from_spec(entry): fieldspecs.from_specs(entry["fieldSpecs"])}))
            del configuration["varReference"]  # used only by 'vars', which is refused
            config = config.merged(
                Config({name: fieldspecs.from_specs(entries) for name, entries in configuration.items()}, {})
            )
    return config


def _gvk(text: str) -> Gvk:
    """Parse ``Kind``, ``Kind.version`` or ``Kind.version.group``. The version may be empty, and ``*`` is any kind."""
    kind, version, group = (*text.split(".", 2), "", "")[:3]
    return Gvk(group, version, kind.strip("*"))


def _at(kinds: str, *paths: str, create: bool = False) -> list[FieldSpec]:
    """Return a field spec for each of the space-separated kinds and each path."""
    return [FieldSpec(path, _gvk(kind), create) for kind in kinds.split() for path in paths]


def _in_pods(kinds: str, paths: Iterable[str]) -> list[FieldSpec]:
    """Return field specs for these pod spec paths in each of the kinds."""
    places = {"Pod": "spec", "PodTemplate": "template/spec", "CronJob": "spec/jobTemplate/spec/template/spec"}
    return [
        FieldSpec(f"{places.get(gvk.kind, 'spec/template/spec')}/{path}", gvk)
        for gvk in map(_gvk, kinds.split())
        for path in paths
    ]


def _metadata(field: str, stateful_set: str) -> list[FieldSpec]:
    """Return the field specs of ``labels`` or ``annotations`` in objects and in their templates."""
    workloads = f"ReplicationController.v1 Deployment ReplicaSet DaemonSet {stateful_set} Job..batch"
    jobs = (f"spec/jobTemplate/metadata/{field}", f"spec/jobTemplate/spec/template/metadata/{field}")
    return [
        *_at("*", f"metadata/{field}", create=True),
        *_at(workloads, f"spec/template/metadata/{field}", create=True),
        *_at("CronJob..batch", *jobs, create=True),
    ]


def _environment(source: str) -> list[str]:
    """Return the pod spec paths at which variables and projected volumes name a ``configMap`` or a ``secret``."""
    uses = (f"env/valueFrom/{source}KeyRef/name", f"envFrom/{source}Ref/name")
    paths = [f"{containers}/{use}" for containers in ("containers", "initContainers") for use in uses]
    return [*paths, f"volumes/projected/sources/{source}/name"]


_TEMPLATE_LABELS = [
    *_metadata("labels", "StatefulSet..apps"),
    *_at("StatefulSet..apps", "spec/volumeClaimTemplates[]/metadata/labels", create=True),
]
_POD_SELECTORS = ["topologySpreadConstraints/labelSelector/matchLabels"] + [
    f"affinity/{affinity}/{term}/labelSelector/matchLabels"
    for affinity in ("podAffinity", "podAntiAffinity")
    for term in (
        "preferredDuringSchedulingIgnoredDuringExecution/podAffinityTerm",
        "requiredDuringSchedulingIgnoredDuringExecution",
    )
]
_SELECTORS = [
    *_at("Service.v1 ReplicationController.v1", "spec/selector", create=True),
    *_at("Deployment ReplicaSet DaemonSet StatefulSet..apps", "spec/selector/matchLabels", create=True),
    *_in_pods("Deployment..apps StatefulSet..apps", _POD_SELECTORS),
    *_at("Job..batch PodDisruptionBudget..policy", "spec/selector/matchLabels"),
    *_at("CronJob..batch", "spec/jobTemplate/spec/selector/matchLabels"),
    *_at(
        "NetworkPolicy..networking.k8s.io",
        *(f"spec/{peer}podSelector/matchLabels" for peer in ("", "ingress/from/", "egress/to/")),
    ),
]
_IMAGES = ("containers[]/image", "initContainers[]/image", "volumes[]/image/reference")
_FIELDS = {
    "namePrefix": _at("*", "metadata/name"),
    "nameSuffix": _at("*", "metadata/name"),
    "namespace": [
        *_at("Namespace", "metadata/name", create=True),
        *_at("APIService..apiregistration.k8s.io", "spec/service/namespace", create=True),
        *_at(
            "CustomResourceDefinition..apiextensions.k8s.io", "spec/conversion/webhook/clientConfig/service/namespace"
        ),
    ],
    "labels": [],
    "templateLabels": _TEMPLATE_LABELS,
    "commonLabels": _SELECTORS + _TEMPLATE_LABELS,
    "commonAnnotations": _metadata("annotations", "StatefulSet"),
    "images": _at("*", *(f"{pod}/{image}" for pod in ("spec", "spec/template/spec") for image in _IMAGES), create=True),
    "replicas": _at("Deployment ReplicationController ReplicaSet StatefulSet", "spec/replicas", create=True),
}

_RBAC = "rbac.authorization.k8s.io"
_ADMISSION = "admissionregistration.k8s.io"
_NGINX = r"metadata/annotations/nginx.ingress.kubernetes.io\/"
_CONFIG_CONSUMERS = "Pod.v1 PodTemplate Deployment ReplicaSet DaemonSet StatefulSet Job CronJob"
_POD_OWNERS = "Pod StatefulSet Deployment ReplicationController CronJob Job DaemonSet"
_REFERENCES = {
    **dict.fromkeys(
        ("Deployment", "ReplicationController", "ReplicaSet", "StatefulSet"),
        _at("HorizontalPodAutoscaler", "spec/scaleTargetRef/name"),
    ),
    "ConfigMap.v1": [
        *_in_pods(_CONFIG_CONSUMERS, ["volumes/configMap/name", *_environment("configMap")]),
        *_at("Node", "spec/configSource/configMap"),
        *_at("Role ClusterRole", "rules/resourceNames"),
        *_at("Ingress", f"{_NGINX}fastcgi-params-configmap"),
    ],
    "Secret.v1": [
        *_in_pods(_CONFIG_CONSUMERS, ["volumes/secret/secretName", "imagePullSecrets/name", *_environment("secret")]),
        # kustomize has this field twice, so it follows two renamings in a row.
        *_at("Ingress", "spec/tls/secretName", "spec/tls/secretName"),
        *_at("Ingress", r"metadata/annotations/ingress.kubernetes.io\/auth-secret"),
        *_at("Ingress", f"{_NGINX}auth-secret", f"{_NGINX}auth-tls-secret"),
        *_at("ServiceAccount", "imagePullSecrets/name"),
        *_at("StorageClass", "parameters/secretName", "parameters/secretRef"),
        *_at("StorageClass", "parameters/adminSecretName", "parameters/userSecretName"),
        *_at("Role ClusterRole", "rules/resourceNames"),
        *_in_pods("Service.v1.serving.knative.dev", ["containers/env/valueFrom/secretKeyRef/name"]),
        *_at("PersistentVolume", "spec/azureFile/secretName"),
    ],
    "Service.v1": [
        *_at("StatefulSet..apps", "spec/serviceName"),
        *_at("Ingress", "spec/rules/http/paths/backend/serviceName", "spec/backend/serviceName"),
        *_at("Ingress", "spec/rules/http/paths/backend/service/name", "spec/defaultBackend/service/name"),
        *_at("APIService..apiregistration.k8s.io", "spec/service/name"),
        *_at(f"ValidatingWebhookConfiguration..{_ADMISSION}", "webhooks/clientConfig/service"),
        *_at(f"MutatingWebhookConfiguration..{_ADMISSION}", "webhooks/clientConfig/service"),
    ],
    f"Role..{_RBAC}": _at(f"RoleBinding..{_RBAC}", "roleRef/name"),
    f"ClusterRole..{_RBAC}": _at(f"RoleBinding..{_RBAC} ClusterRoleBinding..{_RBAC}", "roleRef/name"),
    "ServiceAccount.v1": [
        *_at(f"RoleBinding..{_RBAC} ClusterRoleBinding..{_RBAC}", "subjects"),
        *_in_pods(_POD_OWNERS, ["serviceAccountName"]),
    ],
    "PersistentVolumeClaim.v1": _in_pods(_POD_OWNERS, ["volumes/persistentVolumeClaim/claimName"]),
    "PersistentVolume.v1": [
        *_at("PersistentVolumeClaim", "spec/volumeName"),
        *_at("ClusterRole", "rules/resourceNames"),
    ],
    "StorageClass.v1.storage.k8s.io": [
        *_at("PersistentVolume PersistentVolumeClaim", "spec/storageClassName"),
        *_at("StatefulSet", "spec/volumeClaimTemplates/spec/storageClassName"),
    ],
    "PriorityClass.v1.scheduling.k8s.io": _in_pods(_POD_OWNERS, ["priorityClassName"]),
    # An Ingress's ingressClassName is not here: kustomize's entry has a mistyped group and never matches.
    f"ValidatingAdmissionPolicy..{_ADMISSION}": _at(
        f"ValidatingAdmissionPolicyBinding..{_ADMISSION}", "spec/policyName"
    ),
}

EMPTY = Config({}, {})
DEFAULT = EMPTY.merged(Config(_FIELDS, {_gvk(kind): specs for kind, specs in _REFERENCES.items()}))
