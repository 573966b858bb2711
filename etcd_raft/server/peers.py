"""The peer transport: each member sends over its own connection to every other. Upstream: ``rafthttp``, with another
protocol.

A connection starts with a handshake (sender, receiver, cluster), which rejects members of other clusters and removed
members. Frames follow: ``length u32 | kind u8 | body``. Raft messages are fire-and-forget, RPCs have a response, and
each snapshot uses a separate connection.
"""

import asyncio
import contextlib
import json
import logging
import socket
import struct
import time
from collections.abc import Awaitable, Callable, Iterable
from pathlib import Path
from typing import Any

from minik8s.etcd_raft import bulkio
from minik8s.etcd_raft.buckets import NETWORK
from minik8s.etcd_raft.mvcc.errors import StoreError
from minik8s.etcd_raft.raft.codec import decode_message, encode_message
from minik8s.etcd_raft.raft.messages import Message, MessageType
from minik8s.etcd_raft.server.config import address
from minik8s.etcd_raft.tlsinfo import TLS, client_context, server_context
from minik8s.util import wait
from minik8s.util.backoff import Backoff
from minik8s.util.errors import error_text
from minik8s.util.histogram import Histogram
from minik8s.util.host import system
from minik8s.util.retrylog import RetryLog

log = logging.getLogger(__name__)

_FRAME = struct.Struct("<IB")
_CALL = struct.Struct("<I")
_HELLO, _WELCOME, _RAFT, _REQUEST, _RESPONSE, _SNAPSHOT = range(6)
_MAX_FRAME = 128 << 20
# With more unsent bytes than this a peer counts as unreachable; Raft retransmits what is still needed.
_MAX_BUFFERED = 32 << 20
_CHUNK = 1 << 20
_BACKOFF = Backoff(initial=0.05, cap=1.0)
_CONNECT_SECONDS = 3.0
_TCP_USER_TIMEOUT_MS = 5_000
_PROBE_SECONDS = 5.0
_PROBE_INTERVAL_SECONDS = 30.0  # the probes only feed a metric
_CHUNK_SECONDS = 30
_SNAPSHOT_ACK_SECONDS = 60


class PeerError(Exception):
    """An RPC to another member failed. ``code`` is a gRPC code name if that member's store rejected it."""

    def __init__(self, text: str, code: str = "") -> None:
        super().__init__(text)
        self.code = code


async def _read_frame(reader: asyncio.StreamReader) -> tuple[int, bytes]:
    length, kind = _FRAME.unpack(await reader.readexactly(_FRAME.size))
    if length > _MAX_FRAME:
        raise PeerError(f"a frame of {length} bytes exceeds the size limit")
    return kind, await reader.readexactly(length)


def _frame(kind: int, body: bytes) -> bytes:
    return _FRAME.pack(len(body), kind) + body


def _write(writer: asyncio.StreamWriter, data: bytes) -> None:
    """Write to a stream, raising ``OSError`` if it is closed. Event loops would stay silent or raise other types."""
    if writer.is_closing():
        raise ConnectionResetError("the connection is closed")
    writer.write(data)


class Peer:
    """The outgoing connection to one peer, which reconnects until closed."""

    def __init__(self, owner: Transport, id: int, urls: list[str]) -> None:
        self._owner = owner
        self.id = id
        self.urls = urls
        self.connected = False
        self.sent_bytes = 0
        self.received_bytes = 0
        self.send_failures = 0
        self.round_trips = Histogram(NETWORK)
        self._writer: asyncio.StreamWriter | None = None
        self._calls: dict[int, asyncio.Future[bytes]] = {}
        self._next_call = 0
        self._task = asyncio.create_task(self._run(), name=f"peer-{id:x}")

    def send(self, frames: bytes) -> bool:
        """Write frames to the peer without blocking. Return False if they were dropped."""
        writer = self._writer
        # The connection may be closing before our reader has noticed.
        if writer is None or writer.is_closing() or writer.transport.get_write_buffer_size() > _MAX_BUFFERED:
            self.send_failures += 1
            return False
        self.sent_bytes += len(frames)
        writer.write(frames)
        return True

    async def call(self, method: str, body: Any, timeout: float) -> Any:
        """Make an RPC to the peer and return its result. Raises ``PeerError``."""
        if self._writer is None:
            raise PeerError(f"member {self.id:x} is not reachable")
        self._next_call += 1
        call_id = self._next_call
        future: asyncio.Future[bytes] = asyncio.get_running_loop().create_future()
        self._calls[call_id] = future
        try:
            self.send(_frame(_REQUEST, _CALL.pack(call_id) + json.dumps([method, body]).encode()))
            async with asyncio.timeout(timeout):
                reply = json.loads(await future)
        except TimeoutError:
            raise PeerError(f"member {self.id:x} did not answer {method} in {timeout:g} s") from None
        finally:
            self._calls.pop(call_id, None)
        if reply.get("error"):
            raise PeerError(reply["error"], reply.get("code", ""))
        return reply.get("value")

    async def close(self) -> None:
        self._task.cancel()
        await asyncio.gather(self._task, return_exceptions=True)

    async def _run(self) -> None:
        """Keep a connection to the peer open, trying its URLs in turn."""
        pauses = _BACKOFF.delays()
        retries = RetryLog(log)
        attempt = 0
        while True:
            url = self.urls[attempt % len(self.urls)]
            attempt += 1
            try:
                reader, writer = await self._owner.dial(url, self.id)
            except (OSError, PeerError, TimeoutError, asyncio.IncompleteReadError) as error:
                retries.failed(f"cannot reach member {self.id:x} at {url}", error, logging.DEBUG)
                if isinstance(error, ConnectionRefusedError):
                    self._owner.on_refused(self.id)  # the host is up but the process is not
                await asyncio.sleep(next(pauses))
                continue
            pauses = _BACKOFF.delays()
            self._writer = writer
            self.connected = True
            try:
                await self._read_responses(reader)
            except (OSError, asyncio.IncompleteReadError, PeerError) as error:
                log.debug("lost member %x: %s", self.id, error)
            finally:
                self._writer = None
                self.connected = False
                writer.close()
                for future in self._calls.values():
                    if not future.done():
                        future.set_exception(PeerError(f"lost the connection to member {self.id:x}"))
                self._owner.lost(self.id)

    async def _read_responses(self, reader: asyncio.StreamReader) -> None:
        while True:
            kind, body = await _read_frame(reader)
            if kind == _RESPONSE:
                (call_id,) = _CALL.unpack_from(body)
                future = self._calls.get(call_id)
                if future is not None and not future.done():
                    future.set_result(body[_CALL.size :])


class Transport:
    """Manages all connections between this member and its peers.

    The owner sets these callbacks:

    - ``deliver(message)`` receives a Raft message.
    - ``deliver_snapshot(message, path)`` receives a snapshot message and the file with its data.
    - ``handle_rpc(method, body)`` serves a peer's RPC and returns its result.
    - ``is_removed(id)`` says whether a member has been removed from the cluster.
    - ``copy_state(path)`` writes a copy of the state for a snapshot, and returns its metadata.
    - ``on_refused(id)`` is called when a peer's host refuses the connection.
    - ``removed()`` is called when a peer reports that this member was removed from the cluster.
    """

    def __init__(self, *, id: int, cluster: Callable[[], int], tls: TLS, folder: Path) -> None:
        self.id = id
        self.cluster = cluster
        self.folder = folder
        self._tls = tls
        self._client_context = client_context(tls)
        self.peers: dict[int, Peer] = {}
        self._servers: list[asyncio.Server] = []
        self._tasks: set[asyncio.Task[None]] = set()
        self._incoming: set[asyncio.StreamWriter] = set()
        self.deliver: Callable[[Message], None] = lambda message: None
        self.deliver_snapshot: Callable[[Message, Path], None] = lambda message, path: None
        self.handle_rpc: Callable[[str, Any], Awaitable[Any]] | None = None
        self.is_removed: Callable[[int], bool] = lambda id: False
        self.removed: Callable[[], None] = lambda: None
        self.copy_state: Callable[[Path], Awaitable[Message]] | None = None
        self.on_refused: Callable[[int], None] = lambda id: None
        self.snapshots_in_flight = 0

    # ---- sending

    async def listen(self, urls: Iterable[str]) -> None:
        for url in urls:
            host, port = address(url)
            context = server_context(self._tls) if url.startswith("https") else None
            self._servers.append(await asyncio.start_server(self._accept, host, port, ssl=context))

    async def close(self) -> None:
        for server in self._servers:
            server.close()
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*(peer.close() for peer in self.peers.values()), return_exceptions=True)
        for writer in list(self._incoming):
            writer.close()

    def set_peers(self, members: dict[int, list[str]]) -> None:
        """Update the set of peers and their URLs, opening and closing connections to match."""
        for id in set(self.peers) - set(members):
            self._spawn(self.peers.pop(id).close())
        for id, urls in members.items():
            if id == self.id:
                continue
            if id in self.peers:
                self.peers[id].urls = urls
            else:
                self.peers[id] = Peer(self, id, urls)

    def reaches(self, id: int) -> bool:
        return id in self.peers and self.peers[id].connected

    def send(self, messages: list[Message]) -> None:
        """Send Raft messages, batched per peer. If a send fails, the messages are dropped and the peer is reported
        unreachable.
        """
        frames: dict[int, list[bytes]] = {}
        for message in messages:
            if message.type == MessageType.SNAPSHOT:
                self.snapshots_in_flight += 1
                self._spawn(self._send_snapshot(message))
            else:
                frames.setdefault(message.to, []).append(_frame(_RAFT, encode_message(message)))
        for id, parts in frames.items():
            peer = self.peers.get(id)
            if peer is not None and not peer.send(b"".join(parts)):
                self.deliver(Message(MessageType.UNREACHABLE, sender=id))

    async def probe(self) -> None:
        """Measure the round-trip time to each peer periodically, until cancelled."""
        pause = 1.0  # take the first sample early
        while True:
            await asyncio.sleep(pause)
            pause = _PROBE_INTERVAL_SECONDS if all(map(self.reaches, self.peers)) else _PROBE_SECONDS
            for peer in list(self.peers.values()):
                started = time.monotonic()
                try:
                    await peer.call("ping", None, _PROBE_SECONDS)
                except PeerError as error:
                    log.debug("no round trip to member %x: %s", peer.id, error)
                else:
                    peer.round_trips.observe(time.monotonic() - started)

    def lost(self, id: int) -> None:
        self.deliver(Message(MessageType.UNREACHABLE, sender=id))

    async def call(self, id: int, method: str, body: Any, timeout: float) -> Any:
        """Call a method on another member. Raises ``PeerError``."""
        peer = self.peers.get(id)
        if peer is None:
            raise PeerError(f"member {id:x} is not known")
        return await peer.call(method, body, timeout)

    async def call_url(self, url: str, method: str, body: Any) -> Any:
        """Call a method on the member at ``url`` over a temporary connection, without needing a member id."""
        reader, writer = await self.dial(url, 0)
        try:
            _write(writer, _frame(_REQUEST, _CALL.pack(0) + json.dumps([method, body]).encode()))
            async with asyncio.timeout(_CONNECT_SECONDS):
                _, response = await _read_frame(reader)
        finally:
            writer.close()
        reply = json.loads(response[_CALL.size :])
        if reply.get("error"):
            raise PeerError(reply["error"], reply.get("code", ""))
        return reply.get("value")

    async def dial(self, url: str, to: int) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        """Connect to the member ``to`` (0 for any) at ``url``, and complete the handshake. Raises ``PeerError``."""
        host, port = address(url)
        context = self._client_context() if url.startswith("https") else None
        async with asyncio.timeout(_CONNECT_SECONDS):
            reader, writer = await asyncio.open_connection(host, port, ssl=context)
            # Like etcd's peer deadlines. Without this, TCP's retransmission back-off delays recovery after a
            # partition.
            raw_socket = writer.get_extra_info("socket")
            if raw_socket is not None and hasattr(socket, "TCP_USER_TIMEOUT"):
                raw_socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, _TCP_USER_TIMEOUT_MS)
            try:
                hello = {"cluster": self.cluster(), "from": self.id, "to": to}
                _write(writer, _frame(_HELLO, json.dumps(hello).encode()))
                kind, body = await _read_frame(reader)
                reply = json.loads(body)
                if kind != _WELCOME or reply.get("error"):
                    if reply.get("removed"):
                        self.removed()
                    raise PeerError(reply.get("error") or "the peer is not a cluster member")
            except BaseException:
                writer.close()
                raise
        return reader, writer

    async def _send_snapshot(self, message: Message) -> None:
        """Copy the current state and stream it to a peer, updating the message's metadata to match the copy."""
        path = self.folder / f"outgoing-{message.to:x}-{self.snapshots_in_flight}.tmp"
        copied = False
        delivered = False
        try:
            assert self.copy_state is not None
            copy = await self.copy_state(path)
            copied = True
            message.snapshot = copy.snapshot
            peer = self.peers.get(message.to)
            if peer is not None:
                await self._stream_file(peer, message, path)
                delivered = True
        except (OSError, PeerError, TimeoutError, asyncio.IncompleteReadError) as error:
            log.warning("could not send a snapshot to member %x: %s", message.to, error)
        finally:
            self.snapshots_in_flight -= 1
            if copied:
                bulkio.delete(path)
            else:
                path.unlink(missing_ok=True)  # after a cancellation, a thread may still have it mapped
        self.deliver(Message(MessageType.SNAPSHOT_STATUS, sender=message.to, reject=not delivered))

    async def _stream_file(self, peer: Peer, message: Message, path: Path) -> None:
        reader, writer = await self.dial(peer.urls[0], peer.id)
        try:
            size = path.stat().st_size
            head = encode_message(message)
            _write(writer, _frame(_SNAPSHOT, size.to_bytes(8, "little") + head))
            with path.open("rb") as file:
                while chunk := file.read(_CHUNK):
                    _write(writer, chunk)
                    await wait.within(writer.drain(), _CHUNK_SECONDS)
            await wait.within(_read_frame(reader), _SNAPSHOT_ACK_SECONDS)  # the peer acknowledges once it is on disk
        finally:
            writer.close()

    def _spawn(self, work: Any) -> None:
        task = asyncio.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    # ---- receiving

    async def _accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._incoming.add(writer)
        try:
            refusal = await self._accept_handshake(reader, writer)
            if refusal is None:
                await self._receive(reader, writer)
        except (OSError, asyncio.IncompleteReadError, PeerError, ValueError, struct.error) as error:
            log.debug("incoming peer connection ended: %s", error)
        finally:
            self._incoming.discard(writer)
            writer.close()

    async def _accept_handshake(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> str | None:
        """Read and answer a peer's handshake. Return the reason for rejecting it, or None if it is accepted."""
        async with asyncio.timeout(_CONNECT_SECONDS):
            kind, body = await _read_frame(reader)
        if kind != _HELLO:
            raise PeerError("missing handshake")
        hello = json.loads(body)
        reply: dict[str, Any] = {}
        is_joining = hello["to"] == 0  # a joining member does not know our id yet
        if not is_joining and hello["cluster"] != self.cluster():
            reply["error"] = f"cluster ID mismatch: {hello['cluster']:x} spoke to {self.cluster():x}"
        elif not is_joining and hello["to"] != self.id:
            reply["error"] = f"this is member {self.id:x}, not {hello['to']:x}"
        elif self.is_removed(hello["from"]):
            reply["error"] = f"member {hello['from']:x} has been removed from the cluster"
            reply["removed"] = True
        _write(writer, _frame(_WELCOME, json.dumps(reply).encode()))
        await writer.drain()
        return reply.get("error")

    async def _receive(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        while True:
            kind, body = await _read_frame(reader)
            if kind == _RAFT:
                message = decode_message(body)
                if (peer := self.peers.get(message.sender)) is not None:
                    peer.received_bytes += _FRAME.size + len(body)
                if self.is_removed(message.sender):
                    # The peer reconnects, and learns of its removal from the handshake.
                    raise PeerError(f"member {message.sender:x} has been removed")
                self.deliver(message)
            elif kind == _REQUEST:
                self._spawn(self._serve_rpc(body, writer))
            elif kind == _SNAPSHOT:
                await self._receive_snapshot(body, reader, writer)

    async def _serve_rpc(self, body: bytes, writer: asyncio.StreamWriter) -> None:
        call_id = body[: _CALL.size]
        method, argument = json.loads(body[_CALL.size :])
        try:
            assert self.handle_rpc is not None
            reply = {"value": await self.handle_rpc(method, argument)}
        except Exception as error:  # every failure must reach the caller
            code = error.code if isinstance(error, StoreError) else ""
            reply = {"error": error_text(error), "code": code}
        with contextlib.suppress(OSError):
            _write(writer, _frame(_RESPONSE, call_id + json.dumps(reply).encode()))

    async def _receive_snapshot(self, body: bytes, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Save the file that follows a snapshot frame, deliver it, and acknowledge it."""
        size = int.from_bytes(body[:8], "little")
        message = decode_message(body[8:])
        assert message.snapshot is not None
        self.folder.mkdir(parents=True, exist_ok=True)
        partial = self.folder / f"incoming-{message.snapshot.index:016x}.tmp"
        with bulkio.create(partial) as file:
            while size:
                chunk = await reader.readexactly(min(size, _CHUNK))
                file.write(chunk)
                size -= len(chunk)
            file.flush()
            system.sync(file.fileno())
        complete = self.folder / f"{message.snapshot.index:016x}.snap.db"
        partial.rename(complete)
        self.deliver_snapshot(message, complete)
        _write(writer, _frame(_RESPONSE, _CALL.pack(0) + b"{}"))
