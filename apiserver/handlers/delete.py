"""The delete and deletecollection handlers, with grace periods and finalizers.

An object is either removed at once, or marked with ``deletionTimestamp`` and removed when its grace period and
finalizers are done.

Upstream: ``rest.BeforeDelete`` and the generic registry's ``Delete``.
"""

import asyncio
from typing import Any

from minik8s.apimachinery import errors, meta
from minik8s.apimachinery.errors import StatusError
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.schema import DecodeError, parse_json, parse_yaml
from minik8s.apiserver.admission.chain import Attributes, Chain
from minik8s.apiserver.encoding.negotiation import require_acceptable
from minik8s.apiserver.endpoint import Endpoint, copy_of
from minik8s.apiserver.handlers import commit, decode
from minik8s.apiserver.handlers.create import object_response
from minik8s.apiserver.handlers.listbody import encode_list
from minik8s.apiserver.handlers.queryoptions import DeleteOptions
from minik8s.apiserver.handlers.read import listing
from minik8s.apiserver.handlers.selection import select
from minik8s.apiserver.request import Request
from minik8s.apiserver.response import Response, json_response, wants_pretty
from minik8s.apiserver.storage.store import RevisionConflict
from minik8s.apiserver.timeslice import sliced
from minik8s.util.formats import jsonvalue
from minik8s.util.preemption import checkpointed
from minik8s.util.world import current_world

#: Kinds whose DELETE returns the deleted object; the others return a Status.
_RETURNS_OBJECT = frozenset(
    (
        "csidrivers.storage.k8s.io",
        "csinodes.storage.k8s.io",
        "storageclasses.storage.k8s.io",
        "volumeattachments.storage.k8s.io",
        "volumeattributesclasses.storage.k8s.io",
        "deviceclasses.resource.k8s.io",
        "resourceclaims.resource.k8s.io",
        "resourceclaimtemplates.resource.k8s.io",
        "resourceslices.resource.k8s.io",
        "namespaces",
        "pods",
        "services",
        "serviceaccounts",
        "podtemplates",
        "resourcequotas",
        "persistentvolumes",
        "persistentvolumeclaims",
    )
)
#: Kinds whose default propagation policy is Orphan, as upstream, for backward compatibility.
_ORPHANING = ("jobs.batch", "replicationcontrollers")
_DEFINITIONS = "customresourcedefinitions.apiextensions.k8s.io"
#: Kinds for which upstream checks a deletion's preconditions in other code, with another error message.
_OWN_PRECONDITIONS = ("namespaces", _DEFINITIONS)
_ORPHANED_PODS_WARNING = (
    "child pods are preserved by default when jobs are deleted; "
    "set propagationPolicy=Background to remove them or set propagationPolicy=Orphan to suppress this warning"
)
_UNSAFE_DELETION = "ignoreStoreReadErrorWithClusterBreakingPotential"
_POLICIES = ("Orphan", "Background", "Foreground")
#: How many objects of a collection are deleted concurrently.
_WORKERS = 16


async def delete(request: Request, endpoint: Endpoint, chain: Chain) -> Response:
    info = request.info
    require_acceptable(request.header(b"accept"))
    options = await read_options(request)
    dry_run = decode.dry_run(request, options)
    _warn_of_orphans(request, endpoint, options)
    obj, removed = await delete_object(request, endpoint, chain, info.namespace, info.name, options, dry_run=dry_run)
    if removed and endpoint.resource.group_resource not in _RETURNS_OBJECT:
        return json_response(success(endpoint, obj), request)
    asked_to_wait = options.get("orphanDependents") is False  # as upstream, a Foreground deletion gets 200
    return await sliced(object_response, request, endpoint, obj, 202 if not removed and asked_to_wait else 200)


async def delete_collection(request: Request, endpoint: Endpoint, chain: Chain) -> Response:
    """Delete the selected objects and respond with their list, as upstream does."""
    info = request.info
    require_acceptable(request.header(b"accept"), collection=True)
    options = await read_options(request)
    dry_run = decode.dry_run(request, options)
    _warn_of_orphans(request, endpoint, options)
    selected = await listing(request, endpoint, select(request, endpoint.strategy))
    targets = await sliced(_metadata_of, endpoint, selected.bodies)
    semaphore = asyncio.Semaphore(_WORKERS)

    async def delete_one(metadata: Object) -> None:
        async with semaphore:
            try:
                await delete_object(
                    request, endpoint, chain, metadata.get("namespace", info.namespace), metadata["name"],
                    dict(options), dry_run=dry_run,
                )  # fmt: skip
            except StatusError as error:
                if error.code != 404:
                    raise

    results = await asyncio.gather(*map(delete_one, targets), return_exceptions=True)
    for result in results:
        if isinstance(result, BaseException):
            raise result
    return Response(await encode_list(endpoint.plain, selected.bodies, selected.metadata, pretty=wants_pretty(request)))


def _metadata_of(endpoint: Endpoint, bodies: list[bytes]) -> list[Object]:
    return [endpoint.codec.decode_body(body)["metadata"] for body in checkpointed(bodies)]


def _warn_of_orphans(request: Request, endpoint: Endpoint, options: Object) -> None:
    has_policy = "propagationPolicy" in options or "orphanDependents" in options
    if endpoint.resource.group_resource == "jobs.batch" and not has_policy:
        request.warnings.append(_ORPHANED_PODS_WARNING)


async def read_options(request: Request) -> Object:
    """Read and validate ``DeleteOptions`` from the body, or from the query if there is no body."""
    raw = await request.body()
    options: Any = {}
    if raw:
        media = decode.media_type(request) or decode.JSON
        if media not in decode.WRITABLE:
            raise errors.unsupported_media_type(decode.WRITABLE)
        options = await sliced(_parse_options, raw, media)
    else:
        options = DeleteOptions.from_request(request).model_dump(by_alias=True, exclude_defaults=True)
    check_options(options)
    if options.get(_UNSAFE_DELETION):
        request.warnings.append(f"{_UNSAFE_DELETION}: not supported in this cluster: this is an ordinary deletion")
    return options


def _parse_options(raw: bytes, media: str) -> Any:
    if media == decode.PROTOBUF:
        return decode.from_protobuf(raw)
    try:
        value, _ = parse_json(raw) if media == decode.JSON else parse_yaml(raw)
    except DecodeError as error:
        raise errors.bad_request(f"couldn't get version/kind; {error}") from None
    if not isinstance(value, dict):
        raise errors.bad_request("couldn't get version/kind; json parse error: DeleteOptions has to be an object")
    kind = value.get("kind")
    if kind not in (None, "", "DeleteOptions"):
        raise errors.bad_request(f"decoded object cannot be converted to DeleteOptions: {kind}")
    return {k: v for k, v in value.items() if v is not None}


def check_options(options: Object) -> None:
    """Validate ``DeleteOptions``, and drop their null fields. Raises 400 or 422."""
    _check_type(options, "gracePeriodSeconds", int)
    _check_type(options, "propagationPolicy", str)
    _check_type(options, "orphanDependents", bool)
    _check_type(options, "preconditions", dict)
    _check_type(options, "dryRun", list)
    preconditions = options.get("preconditions") or {}
    for field in ("uid", "resourceVersion"):
        _check_type(preconditions, field, str)
    policy = options.get("propagationPolicy")
    field_errors = []
    if policy is not None and "orphanDependents" in options:
        text = "orphanDependents and deletionPropagation cannot be both set"
        field_errors.append(errors.invalid_value("propagationPolicy", policy, text))
    if policy is not None and policy not in _POLICIES:
        field_errors.append(
            errors.not_supported("propagationPolicy", policy, ["Foreground", "Background", "Orphan", "nil"])
        )
    if field_errors:
        raise decode.options_invalid("DeleteOptions", field_errors)


def _check_type(options: Object, field: str, kind: type) -> None:
    """Raise 400 if an option has the wrong JSON type, and drop it if it is null."""
    value = options.get(field)
    if value is None:
        options.pop(field, None)
    elif type(value) is not kind:
        raise errors.bad_request(
            f"json: cannot unmarshal {type(value).__name__} into Go struct field DeleteOptions.{field}"
        )


async def delete_object(
    request: Request,
    endpoint: Endpoint,
    chain: Chain,
    namespace: str,
    name: str,
    options: Object,
    *,
    dry_run: bool,
) -> tuple[Object, bool]:
    """Delete one object or mark it for deletion; return its last state and whether it was removed."""
    key = endpoint.key(namespace, name)
    entry = endpoint.cache.get(key)
    stored: tuple[Object, int] | None
    if entry is not None:
        stored = await sliced(endpoint.decode_entry, entry), entry.revision
    else:
        stored = await endpoint.read_from_store(key)

    is_from_store = entry is None
    for _ in range(commit.MAX_RACES):
        if stored is None:
            raise endpoint.not_found(name)
        current, revision = stored
        try:
            new, removed = await _plan_deletion(request, endpoint, chain, current, options, dry_run=dry_run)
        except StatusError:
            # A stale cache may have caused the error; try again if the store has another revision.
            if is_from_store:
                raise
            stored = await endpoint.read_from_store(key)
            is_from_store = True
            if stored is not None and stored[1] == revision:
                raise
            continue

        if dry_run or (not removed and await _is_noop(endpoint, key, new, current)):
            if not is_from_store:  # no swap will show whether the cache was stale
                stored = await endpoint.read_from_store(key)
                is_from_store = True
                if stored is None or stored[1] != revision:
                    continue
            return new, removed

        try:
            storage_key = endpoint.storage_key(key)
            if removed and _grace_period(new) != _grace_period(current):
                # As upstream, watchers see a pod marked before it goes, even without a grace period.
                revision = await endpoint.store.replace(storage_key, endpoint.encode(new), revision)
                revision = await _remove_marked(endpoint, storage_key, new, revision)
            elif removed:
                also = endpoint.release(current) if endpoint.release is not None else ()
                revision = await endpoint.store.delete(storage_key, revision, also=also)
            else:
                revision = await endpoint.store.replace(storage_key, endpoint.encode(new), revision)
        except RevisionConflict as conflict:
            value = conflict.current
            stored = None if value is None else (endpoint.decode_value(value.value, value.revision), value.revision)
            is_from_store = True
            continue
        new["metadata"]["resourceVersion"] = str(revision)
        return new, removed
    raise errors.conflict(endpoint.resource, name)


async def _is_noop(endpoint: Endpoint, key: str, new: Object, current: Object) -> bool:
    """Return whether a deletion that leaves an object in place has nothing to store."""
    if new is current:  # it waits for a grace period, or is a namespace that is being emptied
        return True
    return jsonvalue.equal(new, current) and not await commit.is_outdated(endpoint, key, new)


def _grace_period(obj: Object) -> int | None:
    return obj["metadata"].get("deletionGracePeriodSeconds")


async def _remove_marked(endpoint: Endpoint, storage_key: str, marked: Object, revision: int) -> int:
    """Remove an object that was marked with no grace period at ``revision``; return the last revision written."""
    try:
        return await endpoint.store.delete(storage_key, revision)
    except RevisionConflict as conflict:
        if conflict.current is not None:
            current = endpoint.decode_value(conflict.current.value, conflict.current.revision)
            if meta.uid(current) == meta.uid(marked):
                return await _remove_marked(endpoint, storage_key, marked, conflict.current.revision)
        return revision  # any other write has completed the deletion


async def _plan_deletion(
    request: Request, endpoint: Endpoint, chain: Chain, current: Object, options: Object, *, dry_run: bool
) -> tuple[Object, bool]:
    """Run preconditions and admission for a deletion; return the object's next state and whether to remove it now."""
    metadata = current["metadata"]
    check_preconditions(endpoint, metadata, options.get("preconditions") or {})
    attributes = Attributes(
        "DELETE", endpoint.resource, None, current, request.user,
        namespace=metadata.get("namespace", ""), name=metadata["name"], dry_run=dry_run, options=options,
        verb=request.info.verb, warnings=request.warnings, annotations=request.annotations, waits=request.waits,
    )  # fmt: skip
    await chain.admit(attributes)
    await chain.validate(attributes)
    new = await sliced(copy_of, current)
    endpoint.strategy.before_delete(new)
    if endpoint.resource.storage_prefix == "namespaces":
        if not metadata.get("deletionTimestamp"):
            return _terminate_namespace(endpoint, new, options), False
        if (new.get("spec") or {}).get("finalizers"):
            return current, False

    if endpoint.resource.group_resource == _DEFINITIONS and not metadata.get("deletionTimestamp"):
        # As upstream, its generation stays. A new one could end the watches before they see its objects deleted.
        new["metadata"]["deletionTimestamp"] = meta.now_rfc3339()
        return new, False
    graceful, pending = _start_grace_period(endpoint, new, options)
    if pending:
        return current, False

    finalizers = _finalizers(endpoint, new, options)
    if not graceful and not finalizers:
        return new, True
    _set_finalizers(new, finalizers)
    if not graceful:
        _mark_deleted(new)
    return new, not finalizers and new["metadata"]["deletionGracePeriodSeconds"] == 0


def _set_finalizers(obj: Object, finalizers: list[str]) -> None:
    if finalizers:
        obj["metadata"]["finalizers"] = finalizers
    else:
        obj["metadata"].pop("finalizers", None)


def check_preconditions(endpoint: Endpoint, metadata: Object, preconditions: Object) -> None:
    """Raise 409 if the object's UID or resourceVersion differs from a precondition."""
    if endpoint.resource.group_resource in _OWN_PRECONDITIONS:
        for field, label in (("uid", "UID"), ("resourceVersion", "ResourceVersion")):
            expected = preconditions.get(field)
            if expected not in (None, metadata[field]):
                why = f"{label} in precondition: {expected}, {label} in object meta: {metadata[field]}"
                raise errors.conflict(endpoint.resource, metadata["name"], f"Precondition failed: {why}")
    uid = preconditions.get("uid")
    version = preconditions.get("resourceVersion")
    if uid is not None and uid != metadata.get("uid"):
        why = (
            f"the UID in the precondition ({uid}) does not match the UID in record ({metadata.get('uid')}). "
            "The object might have been deleted and then recreated"
        )
        raise _precondition_conflict(endpoint, metadata["name"], why)

    if version is not None and version != metadata["resourceVersion"]:
        why = (
            f"the ResourceVersion in the precondition ({version}) does not match the ResourceVersion in record "
            f"({metadata['resourceVersion']}). The object might have been modified"
        )
        raise _precondition_conflict(endpoint, metadata["name"], why)


def _precondition_conflict(endpoint: Endpoint, name: str, why: str) -> StatusError:
    """Build the 409 for a failed precondition. Unlike other conflicts, it names the kind and not the resource, as
    upstream.
    """
    resource = endpoint.resource
    group = "" if resource.storage_prefix == "events" else resource.group  # upstream names the stored kind
    kind_name = f"{resource.kind}.{group}" if group else resource.kind
    details: Object = {"name": name, "kind": resource.kind}
    if group:
        details["group"] = group
    text = f"Operation cannot be fulfilled on {kind_name} {errors.quote(name)}: {why}"
    return StatusError(409, "Conflict", text, details)


def _start_grace_period(endpoint: Endpoint, obj: Object, options: Object) -> tuple[bool, bool]:
    """Start or shorten an object's graceful deletion, setting its deletion timestamp and grace period in place. Return
    ``(graceful, pending)``, like upstream's ``rest.BeforeDelete``.

    ``graceful`` is true if this call set or shortened the grace period. ``pending`` is true if a graceful deletion
    was already under way and stays as it is. Both are false if no grace period applies.
    """
    metadata = obj["metadata"]
    requested = options.get("gracePeriodSeconds")
    if requested is not None and requested < 0:
        requested = 1  # as upstream does for a negative period
    period = endpoint.strategy.grace_period(obj, requested)
    if period is None:
        return False, False

    if metadata.get("deletionTimestamp"):
        current_period = metadata.get("deletionGracePeriodSeconds")
        if not current_period:
            return False, False
        if requested is None or requested >= current_period:
            return False, True  # a grace period can only be shortened
        period = requested
        due = meta.parse_time(metadata["deletionTimestamp"]) - current_period + period
        if due < current_world().time():
            # The shortened period has already passed; the kubelet still gets one second.
            due = current_world().time()
            period = min(period, 1)
        metadata["deletionTimestamp"] = meta.format_time(due)
        metadata["deletionGracePeriodSeconds"] = period
        return True, False
    metadata["deletionTimestamp"] = meta.format_time(current_world().time() + period)
    metadata["deletionGracePeriodSeconds"] = period
    _increment_generation(metadata)
    return True, False


def _mark_deleted(obj: Object) -> None:
    """Mark an object as deleted with no grace period, so that only its finalizers keep it."""
    metadata = obj["metadata"]
    if not metadata.get("deletionTimestamp"):
        metadata["deletionTimestamp"] = meta.now_rfc3339()
        _increment_generation(metadata)
    metadata["deletionGracePeriodSeconds"] = 0


def _increment_generation(metadata: Object) -> None:
    if metadata.get("generation", 0) > 0:
        metadata["generation"] += 1


def _finalizers(endpoint: Endpoint, obj: Object, options: Object) -> list[str]:
    """Return the object's finalizers adjusted for the propagation policy, or for the kind's default policy if none is
    given.
    """
    current: list[str] = obj["metadata"].get("finalizers") or []
    policy = options.get("propagationPolicy")
    if policy is None and "orphanDependents" in options:
        policy = "Orphan" if options["orphanDependents"] else "Background"
    if policy is None and endpoint.resource.group_resource in _ORPHANING and meta.FOREGROUND_FINALIZER not in current:
        policy = "Orphan"
    if endpoint.resource.storage_prefix == "events":  # events have no dependents
        policy = "Background"
    if policy is None:
        return current
    others = [f for f in current if f not in (meta.ORPHAN_FINALIZER, meta.FOREGROUND_FINALIZER)]
    policy_finalizer = {"Orphan": meta.ORPHAN_FINALIZER, "Foreground": meta.FOREGROUND_FINALIZER}.get(policy)
    if policy_finalizer in current:
        return current
    if policy_finalizer:
        others.append(policy_finalizer)
    return others


def _terminate_namespace(endpoint: Endpoint, obj: Object, options: Object) -> Object:
    """Mark a namespace as Terminating. It is removed once its controller has emptied it and cleared
    ``spec.finalizers``.
    """
    obj["metadata"]["deletionTimestamp"] = meta.now_rfc3339()
    obj.setdefault("status", {})["phase"] = "Terminating"
    if options.get("orphanDependents") is False:  # for other kinds this means Background
        options = {"propagationPolicy": "Foreground"}
    _set_finalizers(obj, _finalizers(endpoint, obj, options))
    return obj


def success(endpoint: Endpoint, obj: Object) -> Object:
    resource = endpoint.resource
    details: Object = {"name": obj["metadata"]["name"]}
    if resource.group:
        details["group"] = resource.group
    details["kind"] = resource.plural
    details["uid"] = obj["metadata"].get("uid", "")
    return {"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Success", "details": details}
