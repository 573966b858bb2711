"""The ServiceAccount plugin: gives each pod a service account, ``default`` unless it names one, and mounts its token.

Upstream: ``plugin/pkg/admission/serviceaccount``.
"""

import asyncio
from collections.abc import Iterator
from typing import cast, override

from minik8s.api.poddefaults import token_projection
from minik8s.apimachinery import errors, meta, v1
from minik8s.apiserver.admission.chain import Attributes, Plugin
from minik8s.apiserver.context import Context
from minik8s.util.strconv import parse_bool

MOUNT_PATH = "/var/run/secrets/kubernetes.io/serviceaccount"
_VOLUME_PREFIX = "kube-api-access-"
#: How long a pod waits for the controller to create the default account.
_DEFAULT_ATTEMPTS = 30
_DEFAULT_INTERVAL_SECONDS = 0.05
_MIRROR = "kubernetes.io/config.mirror"
_ENFORCE_ANNOTATION = "kubernetes.io/enforce-mountable-secrets"


class ServiceAccounts(Plugin):
    resources = frozenset({"pods"})

    def __init__(self, context: Context) -> None:
        self._context = context

    @override
    async def admit(self, attributes: Attributes[v1.Pod]) -> None:
        if attributes.resource_path != "pods" or attributes.operation != "CREATE" or attributes.obj is None:
            return
        pod = attributes.obj
        spec = pod["spec"]
        if _MIRROR in (pod["metadata"].get("annotations") or {}):
            await self.validate(attributes)
            return
        if not spec.get("serviceAccountName"):
            spec["serviceAccountName"] = "default"
        spec["serviceAccount"] = spec["serviceAccountName"]  # the old name of the field, kept for old clients
        account = await self._account(attributes, spec["serviceAccountName"])
        if _automounts(spec, account):
            _mount_token(spec)
        if not spec.get("imagePullSecrets") and account.get("imagePullSecrets"):
            spec["imagePullSecrets"] = account["imagePullSecrets"]

    @override
    async def validate(self, attributes: Attributes[v1.Pod]) -> None:
        created = attributes.resource_path == "pods" and attributes.operation == "CREATE"
        if attributes.obj is None or not (created or attributes.resource_path == "pods/ephemeralcontainers"):
            return
        spec = attributes.obj["spec"]
        if _MIRROR in (attributes.obj["metadata"].get("annotations") or {}):
            if why := _mirror_problem(spec):
                raise attributes.forbidden(why)
            return
        account = await self._account(attributes, spec.get("serviceAccountName") or "default")
        if not parse_bool((account["metadata"].get("annotations") or {}).get(_ENFORCE_ANNOTATION, "")):
            return
        if not created:
            spec = meta.pick(spec, "ephemeralContainers")
        if why := _unlisted_secret_error(spec, account):
            raise attributes.forbidden(why)

    async def _account(self, attributes: Attributes[v1.Pod], name: str) -> v1.ServiceAccount:
        """Return the named service account. Wait briefly for ``default``, which a controller creates in each new
        namespace.
        """
        endpoint = self._context.endpoint("", "serviceaccounts")
        key = f"{attributes.namespace}/{name}"
        live = None
        for attempt in range(_DEFAULT_ATTEMPTS if name == "default" else 1):
            if attempt:
                await asyncio.sleep(_DEFAULT_INTERVAL_SECONDS)
            entry = endpoint.cache.get(key)
            if entry is not None:
                return cast(v1.ServiceAccount, endpoint.decode_entry(entry))
            live = live if attempt else await endpoint.read_from_store(key)
            if live is not None:
                return cast(v1.ServiceAccount, live[0])
        text = f"error looking up service account {key}: serviceaccount {errors.quote(name)} not found"
        raise attributes.forbidden(text)


def _mirror_problem(spec: v1.PodSpec) -> str:
    """Return an error message if a mirror pod references a service account or secrets, which its kubelet could then
    read.
    """
    if spec.get("serviceAccountName"):
        return "a mirror pod may not reference service accounts"
    volumes = spec.get("volumes") or ()
    sources: list[v1.VolumeProjection] = []
    for volume in volumes:
        sources += (volume.get("projected") or {}).get("sources") or ()
    mounts_secret = any(map(_references_secret, volumes)) or any("secret" in source for source in sources)
    env_has_secret = any(_secrets_of(container) for _, container in _containers(spec))
    if mounts_secret or env_has_secret or spec.get("imagePullSecrets"):
        return "a mirror pod may not reference secrets"
    if any("serviceAccountToken" in source for source in sources):
        return "a mirror pod may not use ServiceAccountToken volume projections"
    return ""


def _references_secret(volume: v1.Volume) -> bool:
    if "secret" in volume or "azureFile" in volume:
        return True
    sources = [value for value in volume.values() if isinstance(value, dict)]
    return any("secretRef" in source or "nodePublishSecretRef" in source for source in sources)


def _containers(spec: v1.PodSpec) -> Iterator[tuple[str, v1.Container]]:
    """Yield each container of a pod, after the words for its kind in error messages."""
    for kind, field in (
        ("init container", "initContainers"),
        ("container", "containers"),
        ("ephemeral container", "ephemeralContainers"),
    ):
        for container in spec.get(field) or ():
            yield kind, container


def _secrets_of(container: v1.Container) -> list[tuple[str, str]]:
    """Return the secrets that a container's environment references, each with a description of where."""
    secrets: list[tuple[str, str]] = []
    for variable in container.get("env") or ():
        if reference := (variable.get("valueFrom") or {}).get("secretKeyRef"):
            secrets.append((f"envVar {variable.get('name', '')}", reference.get("name", "")))
    for source in container.get("envFrom") or ():
        if secret := source.get("secretRef"):
            secrets.append(("envFrom", secret.get("name", "")))
    return secrets


def _unlisted_secret_error(spec: v1.PodSpec, account: v1.ServiceAccount) -> str:
    """Return an error message if the pod references a secret that its account does not list. Used with
    enforce-mountable-secrets.
    """
    mountable = {s.get("name") for s in account.get("secrets") or ()}
    name = account["metadata"]["name"]
    not_listed = f"is not allowed because service account {name} does not reference that"
    for volume in spec.get("volumes") or ():
        secret = (volume.get("secret") or {}).get("secretName")
        if secret is not None and secret not in mountable:
            return f'volume with secret.secretName="{secret}" {not_listed} secret'
    for kind, container in _containers(spec):
        for where, secret in _secrets_of(container):
            if secret not in mountable:
                user = f"{kind} {container.get('name', '')} with {where} referencing"
                return f'{user} secret.secretName="{secret}" {not_listed} secret'
    pull_secrets = {s.get("name") for s in account.get("imagePullSecrets") or ()}
    for i, reference in enumerate(spec.get("imagePullSecrets") or ()):
        if reference.get("name") not in pull_secrets:
            return f'imagePullSecrets[{i}].name="{reference.get("name", "")}" {not_listed} imagePullSecret'
    return ""


def _automounts(spec: v1.PodSpec, account: v1.ServiceAccount) -> bool:
    for holder in (spec, account):
        if "automountServiceAccountToken" in holder:
            return bool(holder["automountServiceAccountToken"])
    return True


def _mount_token(spec: v1.PodSpec) -> None:
    """Add a projected volume with a bound token, the CA and the namespace, and mount it in each container where the
    path is free.
    """
    containers = [*(spec.get("initContainers") or ()), *(spec.get("containers") or ())]
    unmounted = [container for container in containers if not _uses_mount_path(container)]
    if not unmounted:
        return
    volumes = spec.setdefault("volumes", [])
    existing = next((v["name"] for v in volumes if v.get("name", "").startswith(_VOLUME_PREFIX)), None)
    name = existing or _VOLUME_PREFIX + meta.random_suffix()
    for container in unmounted:
        mount: v1.VolumeMount = {"name": name, "readOnly": True, "mountPath": MOUNT_PATH}
        container.setdefault("volumeMounts", []).append(mount)
    if existing is None:
        volumes.append({"name": name, "projected": token_projection()})


def _uses_mount_path(container: v1.Container) -> bool:
    return any(mount.get("mountPath") == MOUNT_PATH for mount in container.get("volumeMounts") or ())
