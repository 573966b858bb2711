"""The create handler: POST of a new object to a collection."""

from functools import partial
from typing import Any

from minik8s.apimachinery import errors
from minik8s.apimachinery.apply import FieldSet
from minik8s.apimachinery.errors import StatusError
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.admission.chain import Attributes, Chain
from minik8s.apiserver.encoding.gojson import escape_like_go
from minik8s.apiserver.encoding.negotiation import negotiate, require_acceptable
from minik8s.apiserver.encoding.pieces import whole
from minik8s.apiserver.endpoint import Endpoint
from minik8s.apiserver.handlers import commit, decode
from minik8s.apiserver.handlers.decode import Options
from minik8s.apiserver.handlers.queryoptions import TableOptions
from minik8s.apiserver.handlers.read import body_response, protobuf_form
from minik8s.apiserver.registry import unstructured, unsupported
from minik8s.apiserver.request import Request
from minik8s.apiserver.response import PROTOBUF, Response, json_response
from minik8s.apiserver.timeslice import sliced

#: How many names are generated before a collision is an error, as upstream.
_NAME_ATTEMPTS = 8
_VERSION_DIGITS = 20
_SYSTEM_FIELDS = ("creationTimestamp", "uid", "deletionTimestamp", "deletionGracePeriodSeconds", "selfLink")


async def create(request: Request, endpoint: Endpoint, chain: Chain, lease: int = 0) -> Response:
    require_acceptable(request.header(b"accept"))
    options = decode.options(request)
    obj = endpoint.to_stored(await decode.read(request, endpoint.resource, options.validation))
    created = await create_object(request, endpoint, chain, obj, options, lease=lease)
    return await sliced(object_response, request, endpoint, created, 201)


async def create_object(
    request: Request,
    endpoint: Endpoint,
    chain: Chain,
    obj: Object,
    options: Options,
    *,
    lease: int = 0,
    config: Object | None = None,
) -> Object:
    """Default, admit, validate and store a decoded object, and return it.

    ``config`` is the configuration of a server-side apply, which has already set ``managedFields``.
    """
    applied = config is not None
    strategy = endpoint.strategy
    info = request.info
    set_namespace(obj, endpoint, info.namespace)
    wipe_system_fields(obj)
    await sliced(strategy.default, obj)
    dedup_owner_references(request, obj)
    if not applied:
        taken = await _empty_lists_taken(request, endpoint, obj)
        obj = await endpoint.update_fields(None, obj, options.manager, taken=taken)
    sent_name = obj["metadata"].get("name") or ""
    namespace = sent_name if endpoint.resource.storage_prefix == "namespaces" else info.namespace
    attributes = Attributes(
        "CREATE", endpoint.resource, obj, None, request.user,
        namespace=namespace, name=sent_name, dry_run=options.dry_run, options=options.sent,
        verb=info.verb, warnings=request.warnings, annotations=request.annotations, waits=request.waits,
    )  # fmt: skip
    if applied:
        attributes.sent = config
    else:
        attributes.read_sent = partial(decode.undecoded, request)
    await chain.admit(attributes)
    metadata = obj["metadata"]
    sent_version = metadata.pop("resourceVersion", "")
    has_resource_version = bool(resource_version_number(sent_version))
    name_is_generated = bool(metadata.get("generateName")) and not metadata.get("name")
    dedup_owner_references(request, obj, admitted=True)
    request.warnings += strategy.preparation_warnings(obj)

    async def validate(allocated: Object) -> None:
        request.warnings += await sliced(endpoint.warnings, allocated)
        attributes.obj = allocated
        await chain.validate(attributes)
        if has_resource_version and not options.dry_run:  # upstream's storage layer checks this, after admission
            raise errors.bad_request("resourceVersion should not be set on objects to be created")
        await prune_computed(attributes, applied=applied)

    for attempt in range(_NAME_ATTEMPTS):
        metadata = obj["metadata"]  # pruning replaces it
        if name_is_generated and attempt:
            metadata.pop("name", None)
        await sliced(strategy.before_create, obj)
        name = metadata["name"]
        key = endpoint.key(info.namespace, name)
        try:
            created = await commit.create(
                endpoint, key, obj, validate=validate, lease=lease, dry_run=options.dry_run, shed=not applied
            )
        except StatusError as error:
            if error.reason != "AlreadyExists":
                raise
            if name_is_generated:
                continue
            conflict = errors.generate_name_conflict(endpoint.resource, name) if metadata.get("generateName") else error
            raise await _describe_name_conflict(endpoint, key, conflict) from None
        if has_resource_version:  # a dry run, in which no store replaces it
            created["metadata"]["resourceVersion"] = sent_version
        request.warnings += unsupported.warnings(endpoint.resource, created, status=True)  # fields without effect here
        return created
    raise errors.generate_name_conflict(endpoint.resource, metadata["name"])


async def _empty_lists_taken(request: Request, endpoint: Endpoint, obj: Object) -> FieldSet:
    """Return the empty lists that the creator owns. Decoding gives a Role ``rules: []`` whether it was sent or not."""
    fields = endpoint.fields()
    if not _shares_empty_list(fields.zero, obj):
        return {}
    _, taken = await decode.lists_taken(request, fields, obj)
    return taken


def _shares_empty_list(zero: Object, obj: Object) -> bool:
    """Return whether an object has an empty list that its kind's zero value has too, except in the status."""
    return any(
        _shares_empty_list(value, obj.get(name) or {}) if type(value) is dict else value == [] == obj.get(name)
        for name, value in zero.items()
        if name != "status"
    )


async def prune_computed(attributes: Attributes, *, applied: bool) -> None:
    """Prune an admitted custom resource that an apply or a mutation has computed. A request's body is pruned."""
    is_computed = applied or attributes.needs_reinvocation
    if is_computed and attributes.obj is not None and attributes.resource.definition is not None:
        await sliced(unstructured.prune, attributes.obj, attributes.resource)


def resource_version_number(text: str) -> int:
    """Return the revision that a resourceVersion names, or 0 if it is no number."""
    return int(text) if text.isascii() and text.isdigit() and len(text) <= _VERSION_DIGITS else 0


def wipe_system_fields(obj: Object) -> None:
    """Remove from a new object the metadata that only the server may set."""
    for field in _SYSTEM_FIELDS:
        obj["metadata"].pop(field, None)


async def _describe_name_conflict(endpoint: Endpoint, key: str, error: StatusError) -> StatusError:
    existing = await endpoint.read_from_store(key)
    if existing is not None and existing[0]["metadata"].get("deletionTimestamp"):
        error.message = f"object is being deleted: {error.message}"
    return error


def set_namespace(obj: Object, endpoint: Endpoint, namespace: str) -> None:
    """Set the object's namespace from the URL. Raises 400 if the object names a different one."""
    metadata = obj.setdefault("metadata", {})
    if not endpoint.resource.namespaced:
        metadata.pop("namespace", None)
        return
    object_namespace = metadata.get("namespace") or namespace
    if object_namespace != namespace:
        raise errors.bad_request(
            "the namespace of the provided object does not match the namespace sent on the request"
        )
    metadata["namespace"] = namespace


def dedup_owner_references(request: Request, obj: Object, *, admitted: bool = False) -> None:
    """Remove duplicate owner references and warn the client. ``admitted`` means that admission added them."""
    owners = obj["metadata"].get("ownerReferences")
    if not owners or len(owners) == 1:
        return
    unique: dict[frozenset[tuple[str, Any]], Object] = {}
    duplicate_uids = []
    for owner in owners:
        if unique.setdefault(frozenset(owner.items()), owner) is not owner:
            duplicate_uids.append(owner.get("uid", ""))
    if not duplicate_uids:
        return
    obj["metadata"]["ownerReferences"] = list(unique.values())
    when = " after mutating admission happens" if admitted else ""
    request.warnings.append(
        f".metadata.ownerReferences contains duplicate entries{when}; API server dedups owner references in 1.20+, "
        f"and may reject such requests as early as 1.24; please fix your requests; duplicate UID(s) observed: "
        f"{', '.join(duplicate_uids)}"
    )


def object_response(request: Request, endpoint: Endpoint, obj: Object, status: int = 200) -> Response:
    """Build the response to a write, with the object in the form that the client negotiated."""
    form = negotiate(request.header(b"accept"), collection=False, resource=endpoint.resource)
    if form.protobuf and request.audit is None:  # the audit log needs the JSON, which is then converted
        return Response(protobuf_form(endpoint, form).write_result(obj), status, PROTOBUF)
    if not form.as_kind:  # the object itself, and not a Table or its metadata
        response = json_response(endpoint.to_served(obj), request, status)
        if endpoint.codec.has_raw_fields:
            response.body = escape_like_go(whole(response.body))
        return response
    representation = endpoint.form(form, TableOptions.from_request(request).include_object)
    revision = int(obj["metadata"].get("resourceVersion") or 0)
    body = endpoint.codec.body(endpoint.encode(obj), revision)
    if not revision:  # the dry run of a create; a body's metadata begins with this field
        body = body.replace(b'"resourceVersion":"0",', b"", 1)
    response = body_response(request, representation.object(body))
    response.status = status
    return response
