"""The ``scale`` subresource: get, update, patch and apply a workload's replicas as an autoscaling/v1 ``Scale``.

A manager that writes a Scale owns the workload's ``spec.replicas``, so ``managedFields`` are translated both ways.
"""

from collections.abc import Callable
from dataclasses import replace
from functools import cache

from minik8s.api.validation import objectmeta
from minik8s.apimachinery import errors
from minik8s.apimachinery.apply import FieldManager
from minik8s.apimachinery.apply.managed import ManagedFieldsError
from minik8s.apimachinery.apply.scale import to_object, to_scale
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import Resource
from minik8s.apimachinery.schema import Schema, decode_object, schema_of_kind
from minik8s.apimachinery.table import Column
from minik8s.apiserver.context import Context
from minik8s.apiserver.encoding.negotiation import negotiate
from minik8s.apiserver.endpoint import Endpoint, copy_of
from minik8s.apiserver.forms import PlainForm, form_for
from minik8s.apiserver.handlers import commit, decode
from minik8s.apiserver.handlers.apply import read_configuration
from minik8s.apiserver.handlers.create import set_namespace
from minik8s.apiserver.handlers.decode import Options
from minik8s.apiserver.handlers.patch import applies, read_patch
from minik8s.apiserver.handlers.queryoptions import GetOptions, TableOptions
from minik8s.apiserver.handlers.read import body_response, get_entry
from minik8s.apiserver.handlers.update import check_name, check_uid, check_version, update_attributes
from minik8s.apiserver.registry import unsupported
from minik8s.apiserver.registry.scale import validate_scale
from minik8s.apiserver.registry.strategy import AGE, NAME, Strategy
from minik8s.apiserver.request import Request
from minik8s.apiserver.response import Response, json_response
from minik8s.apiserver.storage import Codec
from minik8s.apiserver.timeslice import sliced

_SCALE = ("autoscaling", "v1", "Scale")
_RESOURCE = Resource(*_SCALE, "scales", "scale", namespaced=True)
#: Computes the new Scale, with its ``managedFields``, from the current one.
type ChangeScale = Callable[[Object], Object]


class _ScaleStrategy(Strategy):
    columns = (
        NAME,
        Column("Desired", lambda obj, _: obj["spec"].get("replicas", 0), "integer", description="Desired replicas."),
        Column("Available", lambda obj, _: obj["status"]["replicas"], "integer", description="Actual replicas."),
        AGE,
    )


def _schema() -> Schema:
    schema = schema_of_kind(*_SCALE)
    assert schema is not None, "Scale is part of the schema data"
    return schema


@cache
def _field_manager() -> FieldManager:
    group, version, kind = _SCALE
    return FieldManager(_schema(), group, version, kind, subresource="scale")


async def get(request: Request, endpoint: Endpoint, context: Context) -> Response:
    entry = await get_entry(request, endpoint, GetOptions.from_request(request))
    return _response(request, endpoint.strategy.scaling.show(endpoint.decode_entry(entry)))


async def update(request: Request, endpoint: Endpoint, context: Context) -> Response:
    options = decode.options(request)
    sent = await decode.read(request, endpoint.resource, options.validation, kind=_SCALE)
    set_namespace(sent, endpoint, request.info.namespace)
    check_name(sent, request.info.name)

    def change_scale(current: Object) -> Object:
        check_uid(endpoint, sent, current)
        return _field_manager().update(current, copy_of(sent), options.manager)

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
    metadata_errors = objectmeta.validate(scale["metadata"], True, _ScaleStrategy(_RESOURCE).validate_name)
    if field_errors := metadata_errors + validate_scale(scale):
        raise errors.invalid(_RESOURCE, metadata["name"], field_errors)
    uid = scale["metadata"].get("uid")
    if uid and uid != metadata["uid"]:
        why = f"Precondition failed: UID in precondition: {uid}, UID in object meta: {metadata['uid']}"
        raise errors.conflict(replace(resource, plural=f"{resource.plural}/scale"), metadata["name"], why)


async def _write(
    request: Request, endpoint: Endpoint, context: Context, change_scale: ChangeScale, options: Options
) -> Response:
    """Update the workload from the Scale that ``change_scale`` computes, and respond with its new Scale. Admission sees
    only Scales.
    """
    info = request.info
    strategy = endpoint.strategy
    scaling = strategy.scaling
    api_version = endpoint.resource.api_version
    versions = scaling.replicas_by_version
    warning_count = len(request.warnings)
    old: Object = {}

    async def modify(current: Object) -> Object:
        nonlocal old
        old = current
        del request.warnings[warning_count:]  # from an attempt that lost a race
        new = copy_of(current)
        metadata = new["metadata"]
        object_managers = metadata.pop("managedFields", None) or []
        try:
            current_scale = scaling.before(current)
            if managers := to_scale(object_managers, api_version, scaling.replicas, versions):
                current_scale["metadata"]["managedFields"] = managers
            scale = change_scale(current_scale)
            set_namespace(scale, endpoint, info.namespace)
            check_name(scale, info.name)
            await context.admission.admit(update_attributes(request, endpoint, scale, current_scale, options))
            scale_managers = scale["metadata"].get("managedFields") or []
            if managers := to_object(object_managers, scale_managers, api_version, scaling.replicas, versions):
                metadata["managedFields"] = managers
        except ManagedFieldsError as error:
            raise errors.StatusError(500, "", f"failed to decode managed fields: {error}") from None
        scaling.write(new, scale)
        if endpoint.resource.definition is None:
            _validate(endpoint.resource, scale, metadata)
        metadata["resourceVersion"] = scale["metadata"].get("resourceVersion") or metadata["resourceVersion"]
        check_version(endpoint, new, current)
        await sliced(strategy.default, new)
        await sliced(strategy.before_update, new, current)
        return new

    async def validate(new: Object) -> None:
        request.warnings += await sliced(strategy.warnings, new, old)
        attributes = update_attributes(request, endpoint, scaling.before(new), scaling.before(old), options)
        await context.admission.validate(attributes)
        request.warnings += unsupported.warnings(endpoint.resource, new, old, status=False)

    key = endpoint.key(info.namespace, info.name)
    updated = await commit.update(endpoint, key, info.name, modify, validate=validate, dry_run=options.dry_run)
    return _response(request, scaling.show(updated))


def _response(request: Request, scale: Object) -> Response:
    """Respond with a Scale in the form that the client negotiated."""
    form = negotiate(request.header(b"accept"), collection=False)
    if not form.as_kind:
        return json_response(scale, request)
    codec = Codec(_RESOURCE)
    include = TableOptions.from_request(request).include_object
    representation = form_for(form, PlainForm(_RESOURCE, codec, None), _ScaleStrategy(_RESOURCE), codec, None, include)
    body = codec.body(codec.encode(scale), int(scale["metadata"]["resourceVersion"]))
    return body_response(request, representation.object(body))
