"""The ``scale`` subresource: get, update, patch and apply a workload's replicas as an autoscaling/v1 ``Scale``.

A manager that writes a Scale owns the workload's ``spec.replicas``, so ``managedFields`` are translated both ways.
"""

from collections.abc import Callable
from dataclasses import replace
from functools import cache

from minik8s.apimachinery import errors
from minik8s.apimachinery.apply import FieldManager
from minik8s.apimachinery.apply.managed import ManagedFieldsError
from minik8s.apimachinery.apply.scale import to_object, to_scale
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import Resource
from minik8s.apimachinery.schema import Schema, decode_object, schema_of_kind
from minik8s.apiserver.context import Context
from minik8s.apiserver.endpoint import Endpoint, copy_of
from minik8s.apiserver.handlers import commit, decode
from minik8s.apiserver.handlers.apply import read_configuration
from minik8s.apiserver.handlers.decode import Options
from minik8s.apiserver.handlers.patch import applies, read_patch
from minik8s.apiserver.handlers.update import admitted_update, check_name, check_uid
from minik8s.apiserver.registry.scale import validate_scale
from minik8s.apiserver.request import Request
from minik8s.apiserver.response import Response, json_response

_SCALE = ("autoscaling", "v1", "Scale")
_RESOURCE = Resource(*_SCALE, "scales", "scale", namespaced=True)
#: Computes the new Scale, with its ``managedFields``, from the current one.
ChangeScale = Callable[[Object], Object]


def _schema() -> Schema:
    schema = schema_of_kind(*_SCALE)
    assert schema is not None, "Scale is part of the schema data"
    return schema


@cache
def _field_manager() -> FieldManager:
    group, version, kind = _SCALE
    return FieldManager(_schema(), group, version, kind, subresource="scale")


async def get(request: Request, endpoint: Endpoint, context: Context) -> Response:
    info = request.info
    await endpoint.cacher.consistent()
    entry = endpoint.cache.get(endpoint.key(info.namespace, info.name))
    if entry is None:
        raise endpoint.not_found(info.name)
    return json_response(endpoint.strategy.scaling.show(endpoint.decode_entry(entry)), request)


async def update(request: Request, endpoint: Endpoint, context: Context) -> Response:
    options = decode.options(request)
    sent = await decode.read(request, endpoint.resource, options.validation, kind=_SCALE)
    sent.setdefault("metadata", {})
    check_name(sent, request.info.name)

    def change_scale(current: Object) -> Object:
        check_uid(endpoint, sent, current)
        return _field_manager().update(current, sent, options.manager)

    return await _write(request, endpoint, context, change_scale, options)


async def patch(request: Request, endpoint: Endpoint, context: Context) -> Response:
    if applies(request, endpoint.resource):
        return await _apply(request, endpoint, context)
    options = decode.options(request)
    sent = await read_patch(request, _schema(), options)

    def change_scale(current: Object) -> Object:
        patched = sent.patched(request, current, endpoint.resource, _SCALE)
        return _field_manager().update(current, patched, options.manager)

    return await _write(request, endpoint, context, change_scale, options)


async def _apply(request: Request, endpoint: Endpoint, context: Context) -> Response:
    options = decode.options(request, applying=True)
    config = await read_configuration(request, options)

    def change_scale(current: Object) -> Object:
        applied = _field_manager().apply(current, config, options.manager, force=options.force)
        return decode_object(applied, endpoint.resource, kind=_SCALE).obj

    return await _write(request, endpoint, context, change_scale, options)


def _validate(resource: Resource, scale: Object, metadata: Object) -> None:
    """Raise 422 if a built-in kind's Scale is invalid, or 409 if its UID is not that in ``metadata``."""
    if field_errors := validate_scale(scale):
        raise errors.invalid(_RESOURCE, metadata["name"], field_errors)
    uid = scale["metadata"].get("uid")
    if uid and uid != metadata["uid"]:
        why = f"Precondition failed: UID in precondition: {uid}, UID in object meta: {metadata['uid']}"
        raise errors.conflict(replace(resource, plural=f"{resource.plural}/scale"), metadata["name"], why)


async def _write(
    request: Request, endpoint: Endpoint, context: Context, change_scale: ChangeScale, options: Options
) -> Response:
    """Update the workload from the Scale that ``change_scale`` computes, and respond with its new Scale."""
    info = request.info
    scaling = endpoint.strategy.scaling
    api_version = endpoint.resource.api_version
    versions = scaling.replicas_by_version
    warning_count = len(request.warnings)

    async def modify(current: Object) -> Object:
        del request.warnings[warning_count:]  # from an attempt that lost a race
        object_managers = current["metadata"].get("managedFields") or []
        new = copy_of(current)
        metadata = new["metadata"]
        try:
            current_scale = scaling.before(current)
            current_scale["metadata"]["managedFields"] = to_scale(
                object_managers, api_version, scaling.replicas, versions
            )
            scale = change_scale(current_scale)
            scale_managers = scale["metadata"].get("managedFields") or []
            managed_fields = to_object(object_managers, scale_managers, api_version, scaling.replicas, versions)
            metadata["managedFields"] = managed_fields
        except ManagedFieldsError as error:
            raise errors.StatusError(500, "", f"failed to decode managed fields: {error}") from None
        if not managed_fields:
            del metadata["managedFields"]
        scaling.write(new, scale)
        if endpoint.resource.definition is None:
            _validate(endpoint.resource, scale, metadata)
        metadata["resourceVersion"] = scale["metadata"].get("resourceVersion") or metadata["resourceVersion"]
        return await admitted_update(
            request, endpoint, context.admission, new, current, None, options, has_managed_fields=True
        )

    key = endpoint.key(info.namespace, info.name)
    updated = await commit.update(endpoint, key, info.name, modify, dry_run=options.dry_run)
    return json_response(scaling.show(updated), request)
