"""Adds and removes a finalizer through the API, leaving the cached object unchanged."""

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.kubeclient import ApiError, ResourceClient


async def add_finalizer(api: ResourceClient, obj: Object, finalizer: str) -> None:
    if not meta.has_finalizer(obj, finalizer):
        await _write(api, obj, [*meta.finalizers(obj), finalizer])


async def remove_finalizer(api: ResourceClient, obj: Object, finalizer: str) -> None:
    if meta.has_finalizer(obj, finalizer):
        await _write(api, obj, [f for f in obj["metadata"]["finalizers"] if f != finalizer])


async def _write(api: ResourceClient, obj: Object, finalizers: list[str]) -> None:
    """Replace the object's finalizers. A conflict raises, so the key is retried; NotFound is ignored."""
    try:
        await api.update({**obj, "metadata": {**obj["metadata"], "finalizers": finalizers}})
    except ApiError as error:
        if not error.not_found:
            raise
