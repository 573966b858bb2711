"""Server-side apply: merges a manager's partial configuration into an object, creating it if it does not exist.

The configuration is merged as it was sent; only the merged object is decoded, defaulted and validated.
"""

from contextlib import suppress
from functools import partial
from typing import Any

from minik8s.apimachinery import errors
from minik8s.apimachinery.apply import FieldManager
from minik8s.apimachinery.errors import StatusError
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.schema import DecodeError, decode_typed, parse_json, parse_yaml
from minik8s.apiserver.admission.chain import Chain
from minik8s.apiserver.encoding.negotiation import require_acceptable
from minik8s.apiserver.encoding.numbers import without_whole_floats
from minik8s.apiserver.endpoint import Endpoint, copy_of
from minik8s.apiserver.handlers import commit, decode
from minik8s.apiserver.handlers.create import create_object, object_response, set_namespace
from minik8s.apiserver.handlers.decode import Options
from minik8s.apiserver.handlers.update import CheckCreate, Prepare, UpdateAdmission, check_name
from minik8s.apiserver.registry.unstructured import decode_unpruned
from minik8s.apiserver.request import Request
from minik8s.apiserver.response import Response
from minik8s.apiserver.timeslice import sliced

_JSON_TYPES: dict[type, str] = {list: "array", str: "string"}


async def apply(
    request: Request,
    endpoint: Endpoint,
    chain: Chain,
    prepare: Prepare | None,
    lease: int,
    check_create: CheckCreate | None,
) -> Response:
    """Handle a server-side apply request and return the response.

    - ``prepare``: for a subresource, the function that replaces the strategy's usual update preparation and
      validation.
    - ``lease``: the etcd lease to write the object with, or 0.
    - ``check_create``: authorizes creating a missing object; if None, a missing object is a 404.
    """
    info = request.info
    require_acceptable(request.header(b"accept"))
    options = decode.options(request, applying=True)
    config = await read_configuration(request, options)
    key = endpoint.key(info.namespace, info.name)
    warning_count = len(request.warnings)
    admission = UpdateAdmission(request, endpoint, chain, prepare, options, applied=True)
    fields = endpoint.fields(info.subresource)

    async def modify(current: Object) -> Object:
        del request.warnings[warning_count:]  # from an attempt that lost a race
        new = await endpoint.run_field_operation(partial(_merge, request, endpoint, current, config, options), fields)
        return await admission.admit(new, current, config)

    for attempt in range(commit.MAX_CREATE_RACES):
        try:
            updated = await commit.update(
                endpoint,
                key,
                info.name,
                modify,
                validate=admission.validate,
                dry_run=options.dry_run,
                lease=lease,
                shed=False,
            )
            return await sliced(object_response, request, endpoint, updated)
        except commit.Missing:
            if check_create is None:
                raise

        new = await endpoint.run_field_operation(partial(_merge, request, endpoint, None, config, options), fields)
        if uid := new["metadata"].get("uid"):
            why = f"uid mismatch: the provided object specified uid {uid}, and no existing object was found"
            raise errors.conflict(endpoint.resource, info.name, why)
        if check := check_create(request):
            await check
        if not options.dry_run:
            new["metadata"].pop("resourceVersion", None)

        try:
            created = await create_object(request, endpoint, chain, new, options, lease=lease, config=config)
            return await sliced(object_response, request, endpoint, created, 201)
        except StatusError as error:
            if error.reason != "AlreadyExists" or attempt + 1 == commit.MAX_CREATE_RACES:
                raise
    raise AssertionError("the last attempt returns or raises")


async def read_configuration(request: Request, options: Options) -> Object:
    """Parse the body without applying a schema. Duplicate keys are handled as ``fieldValidation`` says."""
    body = await request.body()
    try:
        config, duplicates = await sliced(_parse, body)
    except DecodeError as error:
        raise errors.bad_request(f"error decoding YAML: {error}") from None
    if not isinstance(config, dict):
        kind = _JSON_TYPES.get(type(config), "number")
        text = f"error unmarshaling JSON: while decoding JSON: json: cannot unmarshal {kind} into Go value of type "
        raise errors.bad_request(f"error decoding YAML: {text}map[string]interface {{}}")
    if duplicates and options.validation == "Strict":
        raise errors.bad_request("error strict decoding YAML: error converting YAML to JSON: " + ", ".join(duplicates))
    if options.validation == "Warn":
        request.warnings += [f"error converting YAML to JSON: {text}" for text in duplicates]
    return await sliced(without_whole_floats, config)  # as upstream, which converts YAML to JSON


def _parse(body: bytes) -> tuple[Any, list[str]]:
    """Parse a YAML body, and return its value and the messages about duplicate keys."""
    if body.startswith(b"{"):
        # kubectl sends JSON, for which there is a faster parser. Errors must be in the YAML parser's words.
        with suppress(DecodeError):
            config, duplicates = parse_json(body)
            if not duplicates:
                return config, []
    return parse_yaml(body)


def _merge(
    request: Request, endpoint: Endpoint, live: Object | None, config: Object, options: Options, fields: FieldManager
) -> Object:
    """Merge the configuration into the live object. The result has ``managedFields`` and is in the storage version."""
    if live is not None:
        live = copy_of(endpoint.to_served(live))  # the merged object shares parts with it
    merged = fields.apply(live, config, options.manager, force=options.force)
    resource = endpoint.resource
    try:
        new = decode_typed(merged, resource).obj if resource.definition is None else decode_unpruned(merged, resource)
    except DecodeError as error:
        metadata = config.get("metadata") or {}
        identity = f"{metadata.get('namespace') or ''}/{metadata.get('name') or ''}; {fields.gvk}"
        why = f"failed to convert new object ({identity}) to proper version ({fields.api_version}): {error.converting}"
        raise StatusError(500, "", why) from None
    new = endpoint.to_stored(new)
    set_namespace(new, endpoint, request.info.namespace)
    check_name(new, request.info.name)
    return new
