"""The update handler: PUT of a whole object or of its status."""

from collections.abc import Awaitable, Callable

from minik8s.apimachinery import errors
from minik8s.apimachinery.apply import FieldSet
from minik8s.apimachinery.errors import StatusError
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.admission.chain import Attributes, Chain
from minik8s.apiserver.encoding.negotiation import require_acceptable
from minik8s.apiserver.endpoint import Endpoint
from minik8s.apiserver.handlers import commit, decode
from minik8s.apiserver.handlers.create import (
    create_object,
    dedup_owner_references,
    object_response,
    prune_computed,
    resource_version_number,
    set_namespace,
)
from minik8s.apiserver.handlers.decode import Options
from minik8s.apiserver.registry import unsupported
from minik8s.apiserver.request import Request
from minik8s.apiserver.response import Response
from minik8s.apiserver.timeslice import sliced

#: The strategy's update hook: ``before_update``, unless a subresource has its own.
type Prepare = Callable[[Object, Object], None]
#: Raises 403 unless the user may create the object that a PUT or apply did not find.
type CheckCreate = Callable[[Request], Awaitable[None] | None]


async def update(
    request: Request,
    endpoint: Endpoint,
    chain: Chain,
    prepare: Prepare | None = None,
    lease: int = 0,
    check_create: CheckCreate | None = None,
) -> Response:
    """Handle a PUT and return the response.

    - ``prepare``: for a subresource, the function that replaces the strategy's usual update preparation and
      validation.
    - ``lease``: the etcd lease to write the object with, or 0.
    - ``check_create``: authorizes creating a missing object, if its kind allows create-on-update; if None, a missing
      object is a 404.
    """
    info = request.info
    require_acceptable(request.header(b"accept"))
    options = decode.options(request)
    key = endpoint.key(info.namespace, info.name)

    async def read() -> Object:
        obj = endpoint.to_stored(await decode.read(request, endpoint.resource, options.validation))
        set_namespace(obj, endpoint, info.namespace)
        check_name(obj, info.name)
        dedup_owner_references(request, obj)
        return obj

    first = await read()
    sent: Object | None = first
    revision = resource_version_number(first["metadata"].get("resourceVersion") or "")
    admission = UpdateAdmission(request, endpoint, chain, prepare, options)
    is_built_in = endpoint.resource.definition is None
    undecoded, taken = await decode.lists_taken(request, endpoint.fields(), first) if is_built_in else (None, None)

    async def modify(current: Object) -> Object:
        nonlocal sent
        # A retry decodes the body again. Retries are rare, and this saves the first attempt a copy.
        new = sent or await read()
        sent = None
        check_uid(endpoint, new, current)
        return await admission.admit(new, current, undecoded, taken)

    for attempt in range(commit.MAX_CREATE_RACES):
        try:
            updated = await commit.update(
                endpoint, key, info.name, modify,
                validate=admission.validate, dry_run=options.dry_run, lease=lease, min_revision=revision,
            )  # fmt: skip
            return await sliced(object_response, request, endpoint, updated)
        except commit.Missing:
            if check_create is None or not endpoint.strategy.allow_create_on_update:
                raise

        new = sent or await read()
        sent = None
        check_uid(endpoint, new, {"metadata": {"namespace": info.namespace, "name": info.name}})
        if not options.dry_run:
            new["metadata"].pop("resourceVersion", None)
        if check := check_create(request):
            await check
        try:
            created = await create_object(request, endpoint, chain, new, options, lease=lease)
            return await sliced(object_response, request, endpoint, created, 201)
        except StatusError as error:
            if error.reason != "AlreadyExists" or attempt + 1 == commit.MAX_CREATE_RACES:
                raise
    raise AssertionError("the last attempt returns or raises")


class UpdateAdmission:
    """The steps between a decoded update and the store, in upstream's order. Each attempt of ``commit.update`` calls
    ``admit`` and then ``validate``.

    ``applied`` means that server-side apply has computed the object, with its ``managedFields``.
    """

    def __init__(
        self,
        request: Request,
        endpoint: Endpoint,
        chain: Chain,
        prepare: Prepare | None,
        options: Options,
        *,
        applied: bool = False,
    ) -> None:
        self._request = request
        self._endpoint = endpoint
        self._chain = chain
        self._prepare = prepare or endpoint.strategy.before_update
        self._options = options
        self._applied = applied
        self._attributes: Attributes | None = None

    async def admit(self, new: Object, current: Object, sent: Object | None, taken: FieldSet | None = None) -> Object:
        """Default an updated object, update its ``managedFields``, run mutating admission, and check the result's
        resourceVersion and fields. Return that result. The fields in ``taken`` count as changed.

        ``sent`` becomes ``Attributes.sent``.
        """
        request = self._request
        endpoint = self._endpoint
        subresource = request.info.subresource
        if not subresource:
            endpoint.strategy.keep_stored_defaults(new, current)
        await sliced(endpoint.strategy.default, new)
        if not self._applied:
            new = await endpoint.update_fields(current, new, self._options.manager, subresource, taken)
        attributes = update_attributes(request, endpoint, new, current, self._options)
        attributes.sent = sent
        if self._attributes is not None and self._attributes.old is current:  # it has lost only an address or a port
            attributes.charged = self._attributes.charged
        self._attributes = attributes
        await self._chain.admit(attributes)
        dedup_owner_references(request, new, admitted=True)
        check_version(endpoint, new, current)
        await sliced(self._prepare, new, current)
        return new

    async def validate(self, new: Object) -> None:
        """Add the warnings for the object that ``admit`` returned, and run validating admission."""
        request = self._request
        endpoint = self._endpoint
        subresource = request.info.subresource
        assert self._attributes is not None, "admit comes first"
        current = self._attributes.old
        if not subresource:
            request.warnings += await sliced(endpoint.strategy.warnings, new, current)
        elif subresource == "status":
            request.warnings += endpoint.strategy.status_warnings(new)
        await self._chain.validate(self._attributes)
        await prune_computed(self._attributes, applied=self._applied)

        # A PUT or an apply states the whole object. A patch or a subresource's write sets only what it changes.
        partial = bool(subresource) or (request.info.verb == "patch" and not self._applied)
        request.warnings += unsupported.warnings(
            endpoint.resource, new, current if partial else None, status=subresource == "status"
        )


def update_attributes(request: Request, endpoint: Endpoint, new: Object, old: Object, options: Options) -> Attributes:
    """Return what admission sees of an update or patch."""
    info = request.info
    return Attributes(
        "UPDATE", endpoint.resource, new, old, request.user,
        namespace=info.namespace, name=info.name, subresource=info.subresource, dry_run=options.dry_run,
        verb=info.verb, options=options.sent, warnings=request.warnings, annotations=request.annotations,
        waits=request.waits,
    )  # fmt: skip


def check_name(obj: Object, name: str) -> None:
    object_name = obj["metadata"].get("name") or ""
    if not object_name:
        why = f"the name of the object ({name} based on URL) was undeterminable: name must be provided"
        raise errors.bad_request(why)
    if object_name != name:
        raise errors.bad_request(f"the name of the object ({object_name}) does not match the name on the URL ({name})")


def check_uid(endpoint: Endpoint, new: Object, current: Object) -> None:
    """Raise 409 if the new object has a UID that differs from the stored object's."""
    uid = new["metadata"].get("uid")
    stored = current["metadata"]
    if uid and uid != stored.get("uid"):
        key = endpoint.store.prefix + endpoint.storage_key(endpoint.key(stored.get("namespace", ""), stored["name"]))
        why = (
            f"StorageError: invalid object, Code: 4, Key: {key}, ResourceVersion: 0, AdditionalErrorMsg: "
            f"Precondition failed: UID in precondition: {uid}, UID in object meta: {stored.get('uid', '')}"
        )
        raise errors.conflict(endpoint.resource, stored["name"], why)


def check_version(endpoint: Endpoint, new: Object, current: Object) -> None:
    """Raise 409 if the client's resourceVersion is stale. Fill in an empty one or "0" if the kind allows unconditional
    updates.
    """
    metadata = new["metadata"]
    stored = current["metadata"]
    version = metadata.get("resourceVersion")
    if version and version != "0":
        if version != stored["resourceVersion"]:
            raise errors.conflict(endpoint.resource, stored["name"])
    elif endpoint.strategy.allow_unconditional_update:
        metadata["resourceVersion"] = stored["resourceVersion"]
    else:
        field_error = errors.invalid_value("metadata.resourceVersion", 0, "must be specified for an update")
        raise errors.invalid(endpoint.resource, stored["name"], [field_error], kind=endpoint.resource.plural)
