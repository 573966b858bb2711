"""The watch handler: streams events from the watch cache, one JSON document per line."""

import asyncio
from collections.abc import AsyncIterator
from typing import Any

import orjson

from minik8s.apimachinery.errors import StatusError
from minik8s.apiserver import sockets
from minik8s.apiserver.cacher import Watcher
from minik8s.apiserver.endpoint import Endpoint
from minik8s.apiserver.handlers.listoptions import check_list_options, parse_resource_version
from minik8s.apiserver.negotiation import PROTOBUF_TYPE, negotiate, only_protobuf
from minik8s.apiserver.queryoptions import TableOptions, WatchOptions
from minik8s.apiserver.request import SEND_EVENTS, Request
from minik8s.apiserver.response import Stream
from minik8s.apiserver.selection import select
from minik8s.componentbase.world import current_world

#: A watch without ``timeoutSeconds`` lasts a random time between this and twice this (upstream's min-request-timeout).
MIN_SECONDS = 1800.0
BOOKMARK_SECONDS = 60.0
#: A watch sends a last bookmark this long before it ends, so that the client can resume from there.
_LAST_BOOKMARK_SECONDS = 2.0
_WATCH_TYPE = b"application/json;stream=watch"


async def watch(request: Request, endpoint: Endpoint) -> Stream:
    accepted = negotiate(request.header(b"accept"), collection=False, stream=True)
    form = endpoint.form(accepted, TableOptions.of(request).include_object if accepted.as_kind else "")
    check_list_options(request.query, watch=True)
    selection = select(request, endpoint.strategy)
    options = WatchOptions.of(request)
    version = parse_resource_version(options.resource_version)
    timeout = options.timeout_seconds or 0
    seconds = float(timeout) if timeout > 0 else MIN_SECONDS * (1 + current_world().random.random())
    bookmarks, initial = options.allow_watch_bookmarks, options.send_initial_events

    # From here on, errors are sent as ERROR events in the stream, as upstream does.
    try:
        cacher = endpoint.cacher
        if version is None:
            await cacher.consistent()
        else:
            # Even for revision 0, a converted version's cache loads here.
            await cacher.wait_for(version if initial else 0)
        if initial is not None:
            since = None if initial else version or cacher.revision
        else:
            since = version or None
        if since is not None and since < endpoint.cache.history.start:
            await cacher.backfill.extend(endpoint.cache, since)
        watcher = endpoint.cache.watch(selection.scope, selection.matches, form, since, selection.index)
    except StatusError as error:
        if sockets.is_websocket(request):
            return sockets.events(request, _failed(error))
        return _streamed(request, _failed(error))
    if initial and bookmarks:
        watcher.put_bookmark(cacher.revision, initial_events_end=True)
    events = _Watch(watcher, endpoint, seconds, bookmarks)
    connection = request.scope.get("connection")
    if sockets.is_websocket(request):
        return sockets.events(request, events.pulled())
    if connection is None:
        return _streamed(request, events.pulled())
    connection.on_lost(watcher.close)
    pushed = not only_protobuf(request.header(b"accept")) and SEND_EVENTS not in request.scope
    return _streamed(request, events.pushed(connection) if pushed else events.pulled())


def _streamed(request: Request, lines: AsyncIterator[bytes]) -> Stream:
    accept = request.header(b"accept")
    if only_protobuf(accept):
        from minik8s.apiserver.protobuf.encode import encode_events  # rarely needed

        return Stream(encode_events(lines), content_type=PROTOBUF_TYPE.encode() + b";stream=watch")
    return Stream(lines, content_type=_WATCH_TYPE if "stream=watch" in accept else b"application/json")


async def _failed(error: StatusError) -> AsyncIterator[bytes]:
    yield orjson.dumps({"type": "ERROR", "object": error.status()}) + b"\n"


class _Watch:
    """A running watch: enforces its timeout and sends periodic bookmarks."""

    def __init__(self, watcher: Watcher, endpoint: Endpoint, seconds: float, bookmarks: bool) -> None:
        self._watcher = watcher
        self._endpoint = endpoint
        self._bookmarks = bookmarks
        self._time = asyncio.get_running_loop().time
        self._end = self._time() + seconds
        early = bookmarks and seconds > 2 * _LAST_BOOKMARK_SECONDS
        self._last_bookmark = self._end - _LAST_BOOKMARK_SECONDS if early else self._end

    def _pause(self) -> float:
        """Return the seconds until the next bookmark or the timeout; 0 once the watch has expired."""
        now = self._time()
        if not self._bookmarks or now >= self._end:
            return max(self._end - now, 0.0)
        return min((self._last_bookmark if now < self._last_bookmark else self._end) - now, BOOKMARK_SECONDS)

    def _bookmark(self) -> None:
        if self._bookmarks and self._time() < self._end:
            self._watcher.put_bookmark(self._endpoint.cacher.revision)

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
