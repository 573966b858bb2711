"""Converts objects to the version that a webhook matched, and converts its patched result back.

Admission holds objects in the storage version, or in the request's version if the kind has a conversion webhook. A
webhook sees the version that its rules name. A subresource's own kind, such as Scale, has only one version.
"""

from typing import Any

import orjson

from minik8s.apimachinery import errors
from minik8s.apimachinery.apply.managed import ManagedFieldsError, decode, encode
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.patch import PatchError, json_patch
from minik8s.apimachinery.resources import Resource
from minik8s.apimachinery.schema import DecodeError, decode_typed, schema_for
from minik8s.apiserver.admission.chain import Attributes
from minik8s.apiserver.admission.webhooks.nulllists import as_upstream_holds
from minik8s.apiserver.admission.webhooks.review import kind_of
from minik8s.apiserver.context import Context
from minik8s.apiserver.registry.unstructured import decode_unpruned
from minik8s.apiserver.request import MAX_BODY


async def versioned(
    context: Context, row: Resource, subresource: str, obj: Object | None, sent: Object | None, old: Object | None
) -> Object | None:
    """Return a request's object as a webhook must see it: in the API version of the resource ``row``.

    ``sent`` is ``Attributes.sent``, or an empty map for a stored object. ``old`` is what ``obj`` replaces.
    """
    endpoint = context.endpoints.get(row)
    if obj is None or endpoint is None or kind_of(row, subresource)[2] != row.kind:
        return obj
    obj = await _converted(context, row, obj)
    served = {**endpoint.to_served(obj), "apiVersion": row.api_version}
    if row.definition is not None:
        return served
    return as_upstream_holds(served, schema_for(row), sent, old)


async def _versioned_new(context: Context, row: Resource, attributes: Attributes) -> Object | None:
    if attributes.read_sent is not None and row.definition is None:
        attributes.sent = await attributes.read_sent()
        attributes.read_sent = None
    return await versioned(context, row, attributes.subresource, attributes.obj, attributes.sent, attributes.old)


async def versioned_objects(context: Context, row: Resource, attributes: Attributes) -> list[Object | None]:
    """Return the request's new and old object, in that order, converted to the API version of the resource ``row``."""
    return [
        await _versioned_new(context, row, attributes),
        await versioned(context, row, attributes.subresource, attributes.old, {}, None),
    ]


async def patched(context: Context, row: Resource, attributes: Attributes, operations: list[object]) -> Object:
    """Return the object with a webhook's JSON patch applied. Raise 500, as upstream, if the patch does not apply."""
    try:
        versioned_object = await _versioned_new(context, row, attributes)
        document = json_patch.apply(versioned_object, operations, missing_is_null=True)
    except PatchError as error:
        raise errors.internal(str(error)) from None
    return await to_storage_version(context, row, attributes, document)


async def to_storage_version(
    context: Context, row: Resource, attributes: Attributes, document: Any, *, strict: bool = False
) -> Object:
    """Convert a mutated object back to the storage version and default the fields that were removed.

    Raise 500, as upstream, if it does not decode as the kind or, with ``strict``, has unknown fields.
    """
    old = attributes.obj
    assert old is not None, "the caller has checked"
    kind = kind_of(row, attributes.subresource)
    try:
        if not isinstance(document, dict):
            raise PatchError("the patched document is no object")
        if len(orjson.dumps(document)) > MAX_BODY:
            raise PatchError(f"the patched object is longer than {MAX_BODY} bytes")
        if row.definition is not None and kind[2] == row.kind:
            new = decode_unpruned(document, row)
        else:
            new, unknown = decode_typed(document, row, kind=kind)
            if unknown and strict:
                raise PatchError("strict decoding error: " + ", ".join(unknown))
    except (PatchError, DecodeError, errors.StatusError) as error:
        raise errors.internal(str(error)) from None
    # Later steps see the lists as the mutation has left them. Without a uid, none is taken for our own response.
    attributes.sent = {**document, "metadata": {}}
    new.setdefault("metadata", {})
    _restore_managed_fields(attributes, old, new)
    endpoint = context.endpoints.get(row)
    if endpoint is None or kind[2] != row.kind:
        return new
    if endpoint.convert is not None:
        endpoint.strategy.default(new)
        new = await _converted(context, attributes.resource, new)
        endpoint = context.endpoints.get(attributes.resource, endpoint)

    new = {**endpoint.to_stored(new), "apiVersion": old["apiVersion"]}
    endpoint.strategy.default(new)
    _restore_identity(attributes, new)
    return new


async def _converted(context: Context, row: Resource, obj: Object) -> Object:
    """Return a custom resource converted by its conversion webhook to the API version of the resource ``row``. Any
    object that needs no such webhook is returned unchanged. Raise 500 if the webhook fails.
    """
    endpoint = context.endpoints.get(row)
    if endpoint is None or endpoint.convert is None or obj["apiVersion"] == row.api_version:
        return obj
    return await endpoint.convert(obj)


def _restore_identity(attributes: Attributes, new: Object) -> None:
    """Keep a mutation from moving the object, whose storage key comes from the request, or from marking a new object as
    deleted.
    """
    if attributes.operation == "CREATE":
        for field in ("deletionTimestamp", "deletionGracePeriodSeconds"):
            new["metadata"].pop(field, None)
    if not attributes.resource.namespaced:
        new["metadata"].pop("namespace", None)
    elif new["metadata"].setdefault("namespace", attributes.namespace) != attributes.namespace:
        raise errors.bad_request(
            "the namespace of the provided object does not match the namespace sent on the request"
        )


def _restore_managed_fields(attributes: Attributes, before: Object, new: Object) -> None:
    """Restore the previous ``managedFields`` if a mutation made them invalid."""
    original = before["metadata"].get("managedFields") or []
    mutated = new["metadata"].get("managedFields") or []
    if not mutated or mutated == original:
        return
    try:
        new["metadata"]["managedFields"] = encode(decode(mutated))
    except ManagedFieldsError as error:
        attributes.warnings.append(
            ".metadata.managedFields was in an invalid state after admission; this could be caused by an outdated "
            f"mutating admission controller; please fix your requests: {error}"
        )
        new["metadata"]["managedFields"] = original
    if not new["metadata"]["managedFields"]:
        del new["metadata"]["managedFields"]
