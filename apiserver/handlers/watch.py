"""The watch handler: streams events from the watch cache, as lines of JSON or as protobuf frames."""

import asyncio
from collections.abc import AsyncIterator
from typing import Any

import orjson

from minik8s.apimachinery.errors import StatusError
from minik8s.apiserver.cacher import Watcher
from minik8s.apiserver.cacher.watcher import Representation
from minik8s.apiserver.encoding.negotiation import Form, negotiate
from minik8s.apiserver.endpoint import Endpoint
from minik8s.apiserver.handlers import sockets
from minik8s.apiserver.handlers.listoptions import check_list_options, parse_resource_version, with_watch_defaults
from minik8s.apiserver.handlers.queryoptions import TableOptions, WatchOptions
from minik8s.apiserver.handlers.read import is_superseded, protobuf_form
from minik8s.apiserver.handlers.selection import select
from minik8s.apiserver.protobuf.encode import encode_body, encode_event
from minik8s.apiserver.request import SEND_EVENTS, Request, parse_int
from minik8s.apiserver.response import JSON, PROTOBUF, Stream
from minik8s.util.world import current_world

#: A watch without ``timeoutSeconds`` lasts a random time between this and twice this (upstream's min-request-timeout).
MIN_SECONDS = 1800.0
BOOKMARK_SECONDS = 60.0
#: A watch sends a last bookmark this long before it ends, so that the client can resume from there.
_LAST_BOOKMARK_SECONDS = 2.0
_WATCH = b";stream=watch"


async def watch(request: Request, endpoint: Endpoint) -> Stream:
    """Serve a watch. With ``sendInitialEvents`` it is a streaming list: every object, a bookmark, then the changes."""
    form = _negotiate(request, endpoint)
    representation = _representation(request, endpoint, form)
    options = watch_options(request)
    selection = select(request, endpoint.strategy)
    version = parse_resource_version(options.resource_version)

    # From here on, errors are sent as ERROR events in the stream, as upstream does.
    try:
        since = await _start_revision(endpoint, version, options.send_initial_events)
        if is_superseded(endpoint):
            return _stream(request, form, _no_events())  # its cache may get no more changes; the client asks again
        watcher = endpoint.cache.watch(selection.scope, selection.matches, representation, since, selection.index)
    except StatusError as error:
        return _stream(request, form, _error_event(error, form))
    if options.send_initial_events and options.allow_watch_bookmarks:
        watcher.put_bookmark(endpoint.cacher.revision, initial_events_end=True)

    events = _Watch(watcher, endpoint, _timeout(options), options.allow_watch_bookmarks, since or 0)
    connection = request.scope.get("connection")
    if connection is None or sockets.is_websocket(request):
        return _stream(request, form, events.pulled())
    connection.on_lost(watcher.close)
    return _stream(request, form, events.pulled() if SEND_EVENTS in request.scope else events.pushed(connection))


def watch_options(request: Request) -> WatchOptions:
    """Return the options of a watch, with their defaults. Raise 400 or 422 if they are invalid."""
    has_flag = request.flag("watch")  # upstream defaults and checks /watch/ paths as lists
    query = with_watch_defaults(request.query) if has_flag else request.query
    parse_int(query.get("limit", "0"))  # it has no effect, but must be a number
    check_list_options(query, watch=has_flag)
    return WatchOptions.model_validate(query)


def _negotiate(request: Request, endpoint: Endpoint) -> Form:
    form = negotiate(request.header(b"accept"), collection=False, stream=True, resource=endpoint.resource)
    # A WebSocket's messages are text, and fault injection reads events as lines and encodes them itself.
    needs_lines = sockets.is_websocket(request) or SEND_EVENTS in request.scope
    return form._replace(protobuf=False) if needs_lines else form


def _representation(request: Request, endpoint: Endpoint, form: Form) -> Representation:
    if form.protobuf:
        return protobuf_form(endpoint, form)
    return endpoint.form(form, TableOptions.from_request(request).include_object if form.as_kind else "")


async def _start_revision(endpoint: Endpoint, version: int | None, send_initial_events: bool | None) -> int | None:
    """Wait until the cache can serve a watch from the requested version. Return the revision after which its events
    begin, or None if it begins with the current objects.
    """
    cacher = endpoint.cacher
    if version is None:
        await cacher.consistent()
    else:
        # Even for revision 0, a converted version's cache loads here.
        await cacher.wait_for(version if send_initial_events else 0)
    if send_initial_events or (send_initial_events is None and not version):
        return None
    since = version or cacher.revision
    if since < endpoint.cache.history.start:
        await cacher.backfill.extend(endpoint.cache, since)  # reads the older changes from the store, if it can
    return since


def _timeout(options: WatchOptions) -> float:
    """Return how long a watch lasts. As upstream, a negative timeout ends it at once."""
    return options.timeout_seconds or MIN_SECONDS * (1 + current_world().random.random())


def _stream(request: Request, form: Form, events: AsyncIterator[bytes]) -> Stream:
    if sockets.is_websocket(request):
        return sockets.events(request, events)
    if form.protobuf:
        return Stream(events, content_type=PROTOBUF + _WATCH)
    return Stream(events, content_type=JSON)


async def _no_events() -> AsyncIterator[bytes]:
    yield b""


async def _error_event(error: StatusError, form: Form) -> AsyncIterator[bytes]:
    if form.protobuf:
        yield encode_event("ERROR", encode_body(error.status()))
    else:
        yield orjson.dumps({"type": "ERROR", "object": error.status()}) + b"\n"


class _Watch:
    """A running watch: enforces its timeout and sends periodic bookmarks, none older than ``since``."""

    def __init__(self, watcher: Watcher, endpoint: Endpoint, seconds: float, bookmarks: bool, since: int) -> None:
        self._watcher = watcher
        self._endpoint = endpoint
        self._bookmarks = bookmarks
        self._since = since
        self._time = asyncio.get_running_loop().time
        self._end = self._time() + seconds
        ends_with_bookmark = bookmarks and seconds > 2 * _LAST_BOOKMARK_SECONDS
        self._last_bookmark = self._end - _LAST_BOOKMARK_SECONDS if ends_with_bookmark else self._end

    def _pause(self) -> float:
        """Return the seconds until the next bookmark or the timeout; 0 once the watch has expired."""
        now = self._time()
        if not self._bookmarks or now >= self._end:
            return max(self._end - now, 0.0)
        deadline = self._last_bookmark if now < self._last_bookmark else self._end
        return min(deadline - now, BOOKMARK_SECONDS)

    def _bookmark(self) -> None:
        revision = self._endpoint.cacher.revision
        has_caught_up = revision >= self._since  # the client may come from an API server that is further ahead
        if self._bookmarks and has_caught_up and self._time() < self._end:
            self._watcher.put_bookmark(revision)

    async def pushed(self, connection: Any) -> AsyncIterator[bytes]:
        """Stream the watch by letting the watcher write events directly to the client's connection, until the watch
        ends.

        This generator yields only one empty chunk, which makes the server send the response headers.
        """
        watcher = self._watcher
        try:
            yield b""
            watcher.push_to(connection.push)
            connection.on_writable(watcher.flush)
            while pause := self._pause():
                if await watcher.ended(pause):
                    break
                self._bookmark()
            watcher.flush()
            if watcher.waiting:
                connection.transport.abort()  # a client that is not reading would not see a clean end either
        finally:
            watcher.discard()
            connection.on_writable(None)

    async def pulled(self) -> AsyncIterator[bytes]:
        """Yield the watch's events in chunks, until the watch ends."""
        watcher = self._watcher
        try:
            while pause := self._pause():
                data = await watcher.take(pause)
                if data:
                    yield data
                elif watcher.closed:
                    return
                else:
                    self._bookmark()
        finally:
            watcher.discard()
