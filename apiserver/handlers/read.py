"""The get and list handlers: consistent, cached or historical reads, as ``resourceVersion`` and
``resourceVersionMatch`` select.

A ``Selection`` holds the request's selectors. Its ``scope`` is empty for all keys, ``namespace/``, or one object's key.
``matches`` tests labels and fields, and ``terms`` are the values in it that an index can look up. A ``Continue`` token
holds a list's revision and the key at which its next page starts.
"""

from typing import Any, NamedTuple

from minik8s.apimachinery import errors
from minik8s.apimachinery.errors import StatusError
from minik8s.apimachinery.resources import lookup
from minik8s.apiserver.cacher import Entry
from minik8s.apiserver.cacher.cacher import too_large_resource_version
from minik8s.apiserver.cacher.scan import Query, ensure_indexes, scan
from minik8s.apiserver.encoding.negotiation import Form, negotiate
from minik8s.apiserver.encoding.pieces import Pieces
from minik8s.apiserver.endpoint import Endpoint
from minik8s.apiserver.forms import list_metadata
from minik8s.apiserver.handlers.listbody import encode_list, indented
from minik8s.apiserver.handlers.listoptions import Continue, check_list_options, parse_resource_version
from minik8s.apiserver.handlers.protobufform import ProtobufForm
from minik8s.apiserver.handlers.queryoptions import GetOptions, ListOptions, TableOptions
from minik8s.apiserver.handlers.selection import Selection, select
from minik8s.apiserver.request import Request
from minik8s.apiserver.response import PROTOBUF, Response, wants_pretty
from minik8s.apiserver.timeslice import sliced

_PAGE = 500
_EXPIRED_LIST = "The resourceVersion for the provided list is too old."
_INCONSISTENT_CONTINUE = (
    "The provided continue parameter is too old to display a consistent list result. You can start a new list without "
    "the continue parameter, or use the continue token in this response to retrieve the remainder of the results. "
    "Continuing with the provided token results in an inconsistent list - objects that were created, modified, or "
    "deleted between the time the first chunk was returned and now may show up in the list."
)


async def get(request: Request, endpoint: Endpoint) -> Response:
    """Serve one object from the watch cache."""
    options = GetOptions.from_request(request)
    form = negotiate(request.header(b"accept"), collection=False, resource=endpoint.resource)
    entry = await get_entry(request, endpoint, options)
    json_form = endpoint.form(form, options.include_object)
    if not form.protobuf:
        return body_response(request, json_form.object(entry.body))
    if request.audit is not None:
        request.audit.record_response(json_form.object(entry.body))
    return Response(await sliced(protobuf_form(endpoint, form).object, entry.body), content_type=PROTOBUF)


async def get_entry(request: Request, endpoint: Endpoint, options: GetOptions) -> Entry:
    """Return the object that a get names, at least as new as ``options`` ask. Raise 404 if there is none."""
    info = request.info
    if request.flag("export"):
        raise errors.bad_request("the export parameter, deprecated since v1.14, is no longer supported")
    version = parse_resource_version(options.resource_version)
    key = endpoint.key(info.namespace, info.name)
    if await _await_cache(endpoint, version) and not is_superseded(endpoint):
        entry = endpoint.cache.get(key)
    else:
        stored = await endpoint.store.get(endpoint.storage_key(key))
        entry = None if stored is None else endpoint.cache.entry(key, stored.value, stored.revision)
    if entry is None:
        raise endpoint.not_found(info.name)
    return entry


def is_superseded(endpoint: Endpoint) -> bool:
    """Return whether an endpoint's CRD has changed or gone while a request waited.

    The endpoint's cache may then lack the later changes, although its cacher's revision includes them.
    """
    row = endpoint.resource
    return row.definition is not None and lookup(row.group, row.version, row.plural) is not row


async def _await_cache(endpoint: Endpoint, version: int | None) -> bool:
    """Wait until the cache has reached ``version`` (None: the latest). Return False if the store must answer instead:
    some object cannot be converted, or the latest state depends on what a conversion webhook answers now.
    """
    cacher = endpoint.cacher
    if cacher.is_incomplete:
        return False
    try:
        await (cacher.consistent() if version is None else cacher.wait_for(version))
    except StatusError:
        if not cacher.is_incomplete:
            raise
    return not (cacher.is_incomplete or (version is None and endpoint.needs_conversion()))


def protobuf_form(endpoint: Endpoint, form: Form) -> ProtobufForm:
    """Return the serializer for a form that was negotiated as protobuf."""
    return ProtobufForm(endpoint, form)


def body_response(request: Request, data: bytes | Pieces) -> Response:
    """Return a response with a JSON document, indented if the client wants that."""
    return Response(indented(data) if wants_pretty(request) else data)


class Listing(NamedTuple):
    """The result of a list: the encoded objects and the list metadata."""

    bodies: list[bytes]
    metadata: dict[str, Any]


async def list_(request: Request, endpoint: Endpoint) -> Response:
    """Serve a list, or one page of it."""
    form = negotiate(request.header(b"accept"), collection=True, resource=endpoint.resource)
    selected = await listing(request, endpoint, select(request, endpoint.strategy))
    return await list_response(request, endpoint, form, selected)


async def list_response(request: Request, endpoint: Endpoint, form: Form, selected: Listing) -> Response:
    """Return a response with the selected objects in a negotiated form."""
    bodies, metadata = selected
    json_form = endpoint.form(form, TableOptions.from_request(request).include_object if form.as_kind else "")
    if not form.protobuf:
        return Response(await encode_list(json_form, bodies, metadata, pretty=wants_pretty(request)))
    if request.audit is not None:
        request.audit.record_response(await encode_list(json_form, bodies, metadata, pretty=False))
    return Response(await protobuf_form(endpoint, form).list(bodies, metadata), content_type=PROTOBUF)


async def listing(request: Request, endpoint: Endpoint, selection: Selection) -> Listing:
    """Return the selected objects at the revision, and from the page, that the request's options ask for."""
    check_list_options(request.query, watch=False)
    options = ListOptions.from_request(request)
    cacher = endpoint.cacher
    limit = max(options.limit or 0, 0)
    match = options.resource_version_match
    if options.continue_token:
        token = Continue.decode(options.continue_token)
        if options.resource_version not in ("", "0"):
            raise errors.bad_request("specifying resource version is not allowed when using continue")
        return await _continue(endpoint, selection, token, limit)
    version = parse_resource_version(options.resource_version, "invalid resource version: ")
    if version and (match == "Exact" or (not match and limit and not _is_one_key(selection))):
        return await _historical(endpoint, selection, version, limit)
    if not await _await_cache(endpoint, version):
        return await _from_store(endpoint, selection, 0, "", limit)
    if version == 0 and endpoint.resource.storage_prefix != "events":
        limit = 0  # upstream's watch cache, which Events do not have, ignores the limit here
    if selection.terms:
        await ensure_indexes(endpoint.cache, Query(selection.scope, selection.matches, selection.terms))
    revision = cacher.revision
    cached = await _from_cache(endpoint, selection, revision, "", limit)
    return cached or await _from_store(endpoint, selection, revision, "", limit)


async def _from_cache(
    endpoint: Endpoint, selection: Selection, revision: int, start: str, limit: int
) -> Listing | None:
    """List from the watch cache at ``revision``, which it has reached. Return None if the cache cannot answer."""
    if is_superseded(endpoint):
        return None
    prefix = selection.scope[: _prefix_length(selection)]
    query = Query(selection.scope, selection.matches, selection.terms)
    page = await scan(endpoint.cache, revision, query, prefix + start, limit)
    if page is None:
        return None
    token = Continue(revision, page.entries[-1].key[len(prefix) :] + "\0").encode() if page.more else ""
    remaining = None if selection.has_selector else page.remaining
    return Listing([entry.body for entry in page.entries], list_metadata(revision, token, remaining))


def _is_one_key(selection: Selection) -> bool:
    """Return whether a selection names a single object. Such a list has no pages."""
    return bool(selection.scope) and not selection.scope.endswith("/")


def _prefix_length(selection: Selection) -> int:
    return len(selection.scope) if selection.scope.endswith("/") else 0


async def _continue(endpoint: Endpoint, selection: Selection, token: Continue, limit: int) -> Listing:
    """List the page that a continue token names."""
    try:
        return await _pages(endpoint, selection, max(token.revision, 0), token.start, limit)
    except StatusError as error:
        if error.code != 410:
            raise
        # The client may continue from the same key, without a consistent snapshot.
        raise _expired_continue(token) from None


def _expired_continue(token: Continue) -> StatusError:
    """Return the 410 for an expired token. It carries a new token, which continues at the latest revision."""
    error = errors.expired(_INCONSISTENT_CONTINUE)
    status = error.status

    def with_token() -> dict[str, Any]:
        body = status()
        body["metadata"] = {"continue": Continue(-1, token.start).encode()}
        return body

    error.status = with_token  # type: ignore[method-assign]
    return error


async def _historical(endpoint: Endpoint, selection: Selection, revision: int, limit: int) -> Listing:
    """List the first page at exactly ``revision``."""
    try:
        return await _pages(endpoint, selection, revision, "", limit)
    except StatusError as error:
        if error.code != 410:
            raise
        raise errors.expired(_EXPIRED_LIST) from None


async def _pages(endpoint: Endpoint, selection: Selection, revision: int, start: str, limit: int) -> Listing:
    """List at ``revision`` (0: the latest) from the key ``start`` on. Raise 410 if the store has compacted it,
    and 504 if it is in the future.
    """
    cacher = endpoint.cacher
    if revision > cacher.revision and await _await_cache(endpoint, None) and revision > cacher.revision:
        raise too_large_resource_version(revision, cacher.revision)
    if not revision:
        if not await _await_cache(endpoint, None):
            return await _from_store(endpoint, selection, 0, start, limit)
        revision = cacher.revision
    elif revision <= cacher.revision:
        # No key has this prefix. The store only says whether the revision has expired, so that all servers agree.
        await endpoint.store.range(endpoint.cache.prefix + "\0", revision=revision, limit=1)
    # The history of a cache that has not been loaded starts at 0.
    in_cache = endpoint.cache.history.start > 0 and revision <= cacher.revision
    use_cache = in_cache and not (cacher.is_incomplete or endpoint.needs_conversion())
    cached = await _from_cache(endpoint, selection, revision, start, limit) if use_cache else None
    return cached or await _from_store(endpoint, selection, revision, start, limit)


async def _from_store(endpoint: Endpoint, selection: Selection, revision: int, start: str, limit: int) -> Listing:
    """List from the store at ``revision``, reading pages until ``limit`` objects match."""
    if _is_one_key(selection):
        return await _one_from_store(endpoint, selection, revision, start)
    prefix = endpoint.cache.prefix + selection.scope
    next_key = prefix + start
    bodies: list[bytes] = []
    while True:
        page_size = limit - len(bodies) if limit and selection.matches is None else _PAGE
        page = await endpoint.store.range(prefix, start=next_key, revision=revision, limit=page_size)
        revision = revision or page.revision
        for i, item in enumerate(page.items):
            key = item.key[len(endpoint.cache.prefix) :]
            entry = Entry(key, await sliced(endpoint.codec.body, item.value, item.revision), item.revision)
            if selection.matches is None or selection.matches(endpoint.cache.attributes(entry)):
                bodies.append(entry.body)
            if limit and len(bodies) == limit and (page.more or i + 1 < len(page.items)):
                remaining = None if selection.has_selector else page.total - i - 1
                token = Continue(revision, item.key[len(prefix) :] + "\0").encode()
                return Listing(bodies, list_metadata(revision, token, remaining))
        if not page.more:
            return Listing(bodies, list_metadata(revision))
        next_key = page.items[-1].key + "\0"


async def _one_from_store(endpoint: Endpoint, selection: Selection, revision: int, start: str) -> Listing:
    """List the single object that a selection names, and none of those whose names only begin with its name."""
    key = selection.scope
    storage_key = endpoint.cache.prefix + key
    page = await endpoint.store.range(storage_key, start=storage_key, revision=revision, limit=1)
    bodies = []
    for item in page.items:
        if item.key == storage_key and key >= start:
            entry = Entry(key, await sliced(endpoint.codec.body, item.value, item.revision), item.revision)
            if selection.matches is None or selection.matches(endpoint.cache.attributes(entry)):
                bodies.append(entry.body)
    return Listing(bodies, list_metadata(revision or page.revision))
