"""Reads the setup manifests: the operator's Deployment, its webhooks, and what its container expects."""

import copy
import re
from base64 import b64decode, b64encode
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import RESOURCES
from minik8s.operatorcheck import CheckError
from minik8s.operatorcheck.checkpoint import Ref
from minik8s.operatorcheck.rbac import Account, bound_accounts
from minik8s.util.formats.shapes import Shape, mismatch

#: controller-runtime's default.
_WEBHOOK_PORT = 9443
#: Add-ons whose objects a kubebuilder project ships. The check issues the certificates itself, and scrapes nothing.
_ADD_ON_GROUPS = ("cert-manager.io", "monitoring.coreos.com")
_INTERPRETER = re.compile(r"(ba|da|a)?sh|python[\d.]*|java|node|kopf|env|tini|dumb-init")
_WEBHOOK_KINDS = ("MutatingWebhookConfiguration", "ValidatingWebhookConfiguration")
_NAMESPACED = frozenset((resource.api_version, resource.kind) for resource in RESOURCES if resource.namespaced)

_CLIENT_CONFIG = {"clientConfig": {"caBundle": str, "service": {"name": str, "namespace": str}}}
_WORDS = {"command": [str], "args": [str]}
_POD = {
    "containers": [{"name": str, "image": str, "ports": [{"containerPort": int}], "env": [dict], **_WORDS}],
    "initContainers": [{"image": str}],
    "volumes": [{"secret": {"secretName": str}}],
}
_TEMPLATE = {"metadata": {"labels": dict, "annotations": dict}, "spec": _POD}
_RBAC = "rbac.authorization.k8s.io"
#: The fields that this module reads, by group and kind.
_SHAPES: dict[tuple[str, ...], Shape] = {
    ("apps", "Deployment"): {"spec": {"template": _TEMPLATE}},
    ("", "Service"): {"spec": {"selector": dict, "ports": [{"port": int}]}},
    ("apiextensions.k8s.io", "CustomResourceDefinition"): {
        "spec": {"group": str, "conversion": {"webhook": _CLIENT_CONFIG}}
    },
    ("cert-manager.io", "Certificate"): {"spec": {"secretName": str}},
    **{("admissionregistration.k8s.io", kind): {"webhooks": [_CLIENT_CONFIG]} for kind in _WEBHOOK_KINDS},
    **{(_RBAC, kind): {"subjects": [{"name": str}]} for kind in ("RoleBinding", "ClusterRoleBinding")},
}
_REQUIRED = (
    "spec", "template", "containers", "name", "namespace", "image", "containerPort", "port", "secretName", "group",
    "clientConfig",
)  # fmt: skip


class Mount(NamedTuple):
    """A volume of the operator's container. ``source`` is its Secret or ConfigMap, or None for an empty directory.

    ``items`` maps keys to relative paths if the volume selects some. ``sub_path`` makes it a single file.
    """

    path: Path
    source: Ref | None = None
    items: Mapping[str, str] | None = None
    sub_path: str = ""

    def files(self, obj: Object | None) -> dict[Path, bytes]:
        content = _content(obj) if obj else {}
        if self.items:
            content = {path: content[key] for key, path in self.items.items() if key in content}
        if self.sub_path:
            return {self.path: content[self.sub_path]} if self.sub_path in content else {}
        return {self.path / name: data for name, data in content.items()}


class Setup:
    """The objects to apply before the operator starts. Raises CheckError if it cannot tell which is the operator.

    ``name`` selects the operator's Deployment. By default that is the one whose service account has a role binding.
    """

    def __init__(self, objects: Sequence[Object], namespace: str, name: str = "") -> None:
        for obj in objects:
            _check_shape(obj)
        defined = {obj["spec"]["group"] for obj in objects if obj["kind"] == "CustomResourceDefinition"}
        absent = set(_ADD_ON_GROUPS) - defined
        self.skipped = [obj for obj in objects if Ref.from_object(obj).group in absent]
        self.objects = [_in_namespace(obj, namespace) for obj in objects if Ref.from_object(obj).group not in absent]
        self._namespace = namespace
        self.deployment = self._find_deployment(name)

    def _find_deployment(self, name: str) -> Object | None:
        deployments = [obj for obj in self.objects if Ref.from_object(obj)[:2] == ("apps", "Deployment")]
        names = ", ".join(map(meta.name, deployments)) or "none"
        if name:
            candidates = [obj for obj in deployments if meta.name(obj) == name]
            if not candidates:
                raise CheckError(f"the setup has no Deployment {name} (it has: {names})")
            return candidates[0]
        candidates = [obj for obj in deployments if _account_of(obj) in bound_accounts(self.objects)]
        if len(candidates) > 1:
            raise CheckError(f"several Deployments may be the operator: choose one of {names} with --deployment")
        return candidates[0] if candidates else None

    @property
    def account(self) -> Account | None:
        """The operator's service account: its Deployment's, else the only one that has a role binding."""
        if self.deployment:
            return _account_of(self.deployment)
        accounts = list(bound_accounts(self.objects))
        return accounts[0] if len(accounts) == 1 else None

    @property
    def template(self) -> Object:
        return self.deployment["spec"]["template"] if self.deployment else {"spec": {"containers": [{}]}}

    @property
    def container(self) -> Object:
        """The operator's container: kubectl's default one, else kubebuilder's ``manager``, else the first."""
        annotations = (self.template.get("metadata") or {}).get("annotations") or {}
        wanted = annotations.get("kubectl.kubernetes.io/default-container", "manager")
        containers: list[Object] = self.template["spec"]["containers"]
        return next((container for container in containers if container.get("name") == wanted), containers[0])

    @property
    def operator_namespace(self) -> str:
        return self.account.namespace if self.account else self._namespace

    def webhook_services(self) -> dict[Ref, Object]:
        """Return the Services through which the API server may call the operator, with each ``targetPort`` a number.
        One that a webhook names and the setup lacks is made up.
        """
        declared = {Ref.from_object(obj): obj for obj in self.objects if Ref.from_object(obj)[:2] == ("", "Service")}
        labels = ((self.template.get("metadata") or {}).get("labels") or {}).items()
        services = {
            ref: obj
            for ref, obj in declared.items()
            if (selector := obj["spec"].get("selector")) and selector.items() <= labels
        }
        for config in (config for obj in self.objects for config in client_configs(obj) if config.get("service")):
            named = config["service"]
            ref = Ref("", "Service", named["namespace"], named["name"])
            spec = {"ports": [{"port": named.get("port") or 443, "targetPort": _WEBHOOK_PORT}]}
            services[ref] = declared.get(ref) or {**_new("Service", ref.namespace, ref.name), "spec": spec}
        return {ref: self._with_port_numbers(service) for ref, service in services.items()}

    def _with_port_numbers(self, service: Object) -> Object:
        named = {port.get("name"): port["containerPort"] for port in self.container.get("ports") or ()}
        service = copy.deepcopy(service)
        service["spec"]["ports"] = service["spec"].get("ports") or []
        for port in service["spec"]["ports"]:
            target = port.get("targetPort") or port["port"]
            port["targetPort"] = named.get(target, _WEBHOOK_PORT) if isinstance(target, str) else target
        return service

    def mounts(self) -> list[Mount]:
        """Return the Secret, ConfigMap and emptyDir volumes of the operator's container."""
        volumes = {volume["name"]: volume for volume in self.template["spec"].get("volumes") or ()}
        mounts = []
        for mount in self.container.get("volumeMounts") or ():
            volume = volumes.get(mount["name"], {})
            path = Path("/", mount["mountPath"])
            if source := volume.get("secret") or volume.get("configMap"):
                if "secret" in volume:
                    ref = Ref("", "Secret", self.operator_namespace, source["secretName"])
                else:
                    ref = Ref("", "ConfigMap", self.operator_namespace, source["name"])
                items = {item["key"]: item["path"] for item in source.get("items") or ()}
                mounts.append(Mount(path, ref, items, mount.get("subPath", "")))
            elif "emptyDir" in volume:
                mounts.append(Mount(path))
        return mounts

    @property
    def arguments(self) -> list[str]:
        """What the container passes to its program."""
        return [*(self.container.get("command") or ())[1:], *(self.container.get("args") or ())]

    def takes_arguments(self, command: Sequence[str]) -> bool:
        """Return whether a local command gets :attr:`arguments`: if it has none, and stands for the same program."""
        program = Path((self.container.get("command") or [""])[0]).name
        return len(command) == 1 and not _INTERPRETER.fullmatch(program)

    def unavailable_variables(self) -> list[str]:
        """Return the container's variables that only a Pod can have."""
        sources = {each.get("name", ""): each.get("valueFrom") or {} for each in self.container.get("env") or ()}
        return [
            name
            for name, source in sources.items()
            if "resourceFieldRef" in source
            or ("fieldRef" in source and source["fieldRef"].get("fieldPath") not in self._pod_fields)
        ]

    @property
    def _pod_fields(self) -> dict[str, str]:
        return {
            "metadata.namespace": self.operator_namespace,
            "metadata.name": "operator",
            "spec.serviceAccountName": self.account.name if self.account else "default",
            "status.podIP": "127.0.0.1",
        }

    def environment(self, stored: Mapping[Ref, Object]) -> dict[str, str]:
        """Return the container's variables, as the kubelet would set them from the ``stored`` objects."""

        def data(kind: str, name: str) -> dict[str, str]:
            obj = stored.get(Ref("", kind, self.operator_namespace, name), {})
            return {key: value.decode(errors="replace") for key, value in _content(obj).items()}

        fields = self._pod_fields
        values: dict[str, str] = {}
        for source in self.container.get("envFrom") or ():
            for key, kind in (("secretRef", "Secret"), ("configMapRef", "ConfigMap")):
                variables = data(kind, source[key]["name"]) if key in source else {}
                values |= {source.get("prefix", "") + name: value for name, value in variables.items()}
        for variable in self.container.get("env") or ():
            source = variable.get("valueFrom") or {}
            value = fields.get(source.get("fieldRef", {}).get("fieldPath")) if source else variable.get("value", "")
            for key, kind in (("secretKeyRef", "Secret"), ("configMapKeyRef", "ConfigMap")):
                value = data(kind, source[key]["name"]).get(source[key]["key"]) if key in source else value
            if value is not None:
                values[variable["name"]] = value if source else expanded(str(value), values)
        return values

    def to_apply(self, certificate: Mapping[str, bytes], *, relayed: bool) -> list[Object]:
        """Return the objects in the order to apply them, adapted to the check.

        The operator's Deployment has no replicas, since each run starts the operator itself. Webhooks trust the
        ``certificate`` (``tls.crt``, ``tls.key``, ``ca.crt``), which also fills the Secrets that cert-manager would.
        ``relayed`` Services lead to a process on this machine, and lose their selector.
        """
        objects = {Ref.from_object(obj): copy.deepcopy(obj) for obj in self.objects}
        if self.deployment:
            objects[Ref.from_object(self.deployment)]["spec"]["replicas"] = 0
        for ref, service in self.webhook_services().items() if relayed else ():
            service["spec"].pop("selector", None)
            objects[ref] = service

        data = {key: b64encode(value).decode() for key, value in certificate.items()}
        for ref in self._certificate_secrets():
            objects.setdefault(ref, {**_new("Secret", ref.namespace, ref.name), "data": data})
        for config in (config for obj in objects.values() for config in client_configs(obj)):
            config["caBundle"] = b64encode(_certificates(config) + certificate["ca.crt"]).decode()
        for namespace in sorted({self._namespace, *(ref.namespace for ref in objects)} - {""}):
            objects.setdefault(Ref("", "Namespace", "", namespace), _new("Namespace", "", namespace))
        return sorted(objects.values(), key=lambda obj: obj["kind"] in _WEBHOOK_KINDS)

    def _certificate_secrets(self) -> Iterator[Ref]:
        for obj in self.skipped:
            if obj["kind"] == "Certificate":
                yield Ref("", "Secret", meta.namespace(obj) or self._namespace, obj["spec"]["secretName"])
        if any(next(client_configs(obj), None) for obj in self.objects):
            for volume in self.template["spec"].get("volumes") or ():
                if volume.get("secret") and not volume["secret"].get("optional"):
                    yield Ref("", "Secret", self.operator_namespace, volume["secret"]["secretName"])


def expanded(text: str, variables: Mapping[str, str]) -> str:
    """Replace ``$(NAME)`` and ``$$`` as the kubelet does. An unknown name stays as it is."""
    return re.sub(r"\$\$|\$\(([^)]*)\)", lambda ref: "$" if ref[1] is None else variables.get(ref[1], ref[0]), text)


def _check_shape(obj: Object) -> None:
    """Raise CheckError unless an object has the fields that are read before the API server has validated it."""
    shape = _SHAPES.get(Ref.from_object(obj)[:2], {})
    if problem := mismatch(obj, shape) or next(_missing(obj, shape, ""), ""):
        raise CheckError(f"in the setup, {obj['kind']} {meta.name(obj)}: {problem}")


def _missing(value: Any, shape: Shape, path: str) -> Iterator[str]:
    if isinstance(shape, list):
        for index, item in enumerate(value):
            yield from _missing(item, shape[0], f"{path}[{index}]")
    elif isinstance(shape, dict):
        for key, inner in shape.items():
            if value.get(key):
                yield from _missing(value[key], inner, f"{path}.{key}")
            elif key in _REQUIRED:
                yield f"{path}.{key} is required".removeprefix(".")


def client_configs(obj: Object) -> Iterator[Object]:
    """Yield the ``clientConfig`` of each admission or conversion webhook that an object declares."""
    if obj["kind"] in _WEBHOOK_KINDS:
        yield from (webhook["clientConfig"] for webhook in obj.get("webhooks") or ())
    elif obj["kind"] == "CustomResourceDefinition":
        webhook = (obj["spec"].get("conversion") or {}).get("webhook") or {}
        yield from filter(None, [webhook.get("clientConfig")])


def _certificates(config: Object) -> bytes:
    """Return a webhook's own CA bundle; nothing if it is a placeholder."""
    bundle = config.get("caBundle") or ""
    return b64decode(bundle) + b"\n" if bundle.startswith("LS0tLS1CRUdJTi") else b""


def _content(obj: Object) -> dict[str, bytes]:
    """Return the files of a stored Secret or ConfigMap."""
    if obj.get("kind") == "Secret":
        return {key: b64decode(value) for key, value in (obj.get("data") or {}).items()}
    binary = {key: b64decode(value) for key, value in (obj.get("binaryData") or {}).items()}
    return {key: value.encode() for key, value in (obj.get("data") or {}).items()} | binary


def _new(kind: str, namespace: str, name: str) -> Object:
    metadata = {"name": name, "namespace": namespace} if namespace else {"name": name}
    return {"apiVersion": "v1", "kind": kind, "metadata": metadata}


def _in_namespace(obj: Object, namespace: str) -> Object:
    if meta.namespace(obj) or (obj["apiVersion"], obj["kind"]) not in _NAMESPACED:
        return obj
    return {**obj, "metadata": {**obj["metadata"], "namespace": namespace}}


def _account_of(deployment: Object) -> Account:
    spec = deployment["spec"]["template"]["spec"]
    name = spec.get("serviceAccountName") or spec.get("serviceAccount") or "default"
    return Account(meta.namespace(deployment), name)
