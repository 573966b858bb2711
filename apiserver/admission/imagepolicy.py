"""The ImagePolicyWebhook plugin: has an external server review each pod's images."""

from typing import override

import orjson

from minik8s.apimachinery import v1
from minik8s.apimachinery.meta import ReadOnlyObject
from minik8s.apiserver.admission.chain import Attributes, Plugin
from minik8s.apiserver.webhooks.generic import GenericWebhook, WebhookError
from minik8s.util.formats.shapes import mismatch
from minik8s.util.world import current_world

_NAME = "ImagePolicyWebhook"
_DOMAIN = ".image-policy.k8s.io/"
_AUDIT_PREFIX = _NAME.lower() + _DOMAIN
_CONTAINERS = {"pods": ("containers", "initContainers"), "pods/ephemeralcontainers": ("ephemeralContainers",)}
_SETTINGS = {"kubeConfigFile": str, "allowTTL": int, "denyTTL": int, "retryBackoff": int, "defaultAllow": bool}
_STATUS = {"allowed": bool, "reason": str, "auditAnnotations": {"*": str}}
_MAX_TTL = 1800
_MAX_BACKOFF_MILLISECONDS = 300_000
_CACHE_SIZE = 1024


class ImagePolicyWebhook(Plugin):
    """Sends an ImageReview for each pod, and caches the verdict. Raises ValueError for an invalid configuration."""

    resources = frozenset({"pods"})

    def __init__(self, configuration: ReadOnlyObject) -> None:
        if problem := mismatch(configuration, {"imagePolicy": _SETTINGS}):
            raise ValueError(f"{_NAME}: {problem}")
        settings = configuration.get("imagePolicy") or {}
        if not settings.get("kubeConfigFile"):
            raise ValueError(f"{_NAME} needs imagePolicy.kubeConfigFile in --admission-control-config-file")
        self._allow_ttl = _duration(settings, "allowTTL", 300, _MAX_TTL)
        self._deny_ttl = _duration(settings, "denyTTL", 30, _MAX_TTL)
        self._default_allow = bool(settings.get("defaultAllow"))
        backoff = _duration(settings, "retryBackoff", 500, _MAX_BACKOFF_MILLISECONDS) / 1000
        self._webhook = GenericWebhook(f"{_NAME}: kubeConfigFile", settings["kubeConfigFile"], backoff=backoff)
        self._cache: dict[bytes, tuple[float, ReadOnlyObject]] = {}

    @override
    async def validate(self, attributes: Attributes[v1.Pod]) -> None:
        pod = attributes.obj
        if pod is None or attributes.resource_path not in _CONTAINERS:
            return
        fields = _CONTAINERS[attributes.resource_path]
        containers = [container for field in fields for container in pod["spec"].get(field) or ()]
        annotations = pod["metadata"].get("annotations") or {}
        spec = {
            "containers": [{"image": container.get("image", "")} for container in containers],
            "annotations": {key: value for key, value in annotations.items() if _DOMAIN in key},
            "namespace": attributes.namespace,
        }
        try:
            status = await self._review(spec)
        except WebhookError as error:
            if not self._default_allow:
                raise attributes.forbidden(str(error)) from None
            attributes.annotations[f"{_AUDIT_PREFIX}failed-open"] = "true"
            return
        for key, value in (status.get("auditAnnotations") or {}).items():
            attributes.annotations[_AUDIT_PREFIX + key] = value
        if status.get("allowed"):
            return
        if reason := status.get("reason"):
            raise attributes.forbidden(f"image policy webhook backend denied one or more images: {reason}")
        raise attributes.forbidden("one or more images rejected by webhook backend")

    async def _review(self, spec: ReadOnlyObject) -> ReadOnlyObject:
        key = orjson.dumps(spec)
        expires, status = self._cache.get(key, (0.0, {}))
        if expires > current_world().monotonic():
            return status
        review = {"apiVersion": "imagepolicy.k8s.io/v1alpha1", "kind": "ImageReview", "spec": spec}
        response = await self._webhook.post(review)
        if problem := mismatch(response, {"status": _STATUS}):
            raise WebhookError(f"invalid ImageReview: {problem}")
        status = response.get("status") or {}
        if len(self._cache) >= _CACHE_SIZE:
            self._cache.clear()
        ttl = self._allow_ttl if status.get("allowed") else self._deny_ttl
        self._cache[key] = (current_world().monotonic() + ttl, status)
        return status


def _duration(settings: ReadOnlyObject, setting: str, default: int, maximum: int) -> int:
    """Return a duration of the settings, in which 0 stands for the default and -1 for none."""
    value: int = settings.get(setting) or default
    if not -1 <= value <= maximum:
        raise ValueError(f"{_NAME}: {setting} must be from 1 to {maximum}, or -1 for none")
    return max(value, 0)
