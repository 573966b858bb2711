"""Multiplexes the page's requests, watches, logs and shells over one WebSocket.

A browser opens at most six HTTP/1.1 connections to a host, and one view needs more watches than that.

The page sends JSON: ``{"id": 7, "call": "request", "arguments": {...}}`` starts a call, ``{"id": 7, "cancel": true}``
ends it, and ``{"id": 7, "channel": 0, "input": "ls"}`` writes to a shell. Replies are binary: a line with the id and
``data``, ``end`` or ``error``, then the payload. API responses are passed on without being parsed, except those
that hold Secrets.
"""

import asyncio
import contextlib
import logging
from collections.abc import AsyncGenerator, Awaitable, Callable
from functools import partial
from typing import Any, NamedTuple, cast

import orjson
from starlette.websockets import WebSocket, WebSocketDisconnect

from minik8s.cli.dashboard import creating, describing, draining, editing, forwarding, ingress, rollback, secrets, steps
from minik8s.cli.dashboard.processes import LocalProcesses
from minik8s.cli.localcluster import componentstates
from minik8s.cli.printers import tracerows
from minik8s.cli.printers.milestones import pod_histories
from minik8s.cli.util.errors import CliError
from minik8s.cli.util.session import Session
from minik8s.diagnosis import diagnose, survey
from minik8s.diagnosis.topology import read_topology
from minik8s.kubeclient import streams
from minik8s.kubeclient.config.kubeconfigfile import ConfigError
from minik8s.kubeclient.rest import ApiError
from minik8s.kubeclient.transport.wire import TransportError
from minik8s.util.errors import error_text

log = logging.getLogger("dashboard")
_EXEC_PROTOCOLS = ["v5.channel.k8s.io", "v4.channel.k8s.io"]
#: Pieces of input that may wait for a shell that does not read; a paste is one piece.
_MAX_INPUT = 4096

type _Input = asyncio.Queue[tuple[int, bytes]]


class _RunningCall(NamedTuple):
    task: asyncio.Task[None]
    shell_input: _Input


class Calls:
    """Runs the calls of any number of browser tabs against one session's API server."""

    def __init__(self, session: Session) -> None:
        self._session = session
        self._client = session.client
        #: The calls that have one JSON result.
        self._unary: dict[str, Callable[..., Awaitable[Any]]] = {
            "session": self._describe_session,
            "processes": LocalProcesses(session).describe,
            "yaml": partial(editing.read, self._client),
            "review": partial(editing.review, self._client),
            "apply": partial(editing.apply, self._client),
            "changed": partial(editing.changed_since, self._client),
            "create": partial(creating.create, session),
            "mayCreate": partial(creating.refusal, session),
            "describe": partial(describing.describe, session),
            "reveal": partial(secrets.reveal, self._client),
            "history": partial(rollback.history, session),
            "rollback": partial(rollback.roll_back, session),
            "survey": self._survey,
            "topology": self._topology,
            "why": self._diagnose,
            "trace": self._trace,
            "source": steps.locate,
        }

    async def serve(self, socket: WebSocket) -> None:
        """Accept the WebSocket and serve it until it closes. Then cancel its calls, which ends their shells."""
        await socket.accept()
        running: dict[int, _RunningCall] = {}
        sending = asyncio.Lock()

        async def send(data: bytes) -> None:
            async with sending:
                with contextlib.suppress(WebSocketDisconnect, RuntimeError):  # the tab was closed, which ends the call
                    await socket.send_bytes(data)
                # uvicorn learns of a failed write on the loop's next turn, and asyncio logs each write until then.
                await asyncio.sleep(0)

        try:
            # Not iter_text(), which raises if a reply has failed before the disconnect is received.
            while (received := await socket.receive())["type"] == "websocket.receive":
                message = orjson.loads(received["text"])
                number = message["id"]
                if "call" in message:
                    shell_input: _Input = asyncio.Queue(_MAX_INPUT)
                    task = asyncio.create_task(self._run(send, message, shell_input))
                    running[number] = _RunningCall(task, shell_input)
                    task.add_done_callback(partial(running.pop, number))
                elif number not in running:
                    continue  # it has just ended
                elif "input" in message:
                    with contextlib.suppress(asyncio.QueueFull):
                        running[number].shell_input.put_nowait((message["channel"], message["input"].encode()))
                else:
                    running[number].task.cancel()
        finally:
            tasks = [task for task, _ in running.values()]
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

    async def _run(
        self, send: Callable[[bytes], Awaitable[None]], message: dict[str, Any], shell_input: _Input
    ) -> None:
        """Run one call, and send its data and its end or error to the page."""

        async def reply(kind: bytes, payload: bytes = b"") -> None:
            await send(b"%d %b\n%b" % (message["id"], kind, payload))

        call = message["call"]
        arguments = message.get("arguments", {})
        streaming: dict[str, Callable[..., AsyncGenerator[bytes]]] = {
            "stream": self._stream,
            "exec": partial(self._exec, shell_input),
            "drain": partial(draining.drain, self._session),
            "forward": partial(forwarding.forward, self._session),
            "ingress": partial(ingress.open_ingress, self._session),
        }
        try:
            if call in streaming:
                chunks = streaming[call](**arguments)
                async with contextlib.aclosing(chunks):
                    async for chunk in chunks:
                        await reply(b"data", chunk)
                await reply(b"end")
            elif call == "request":
                await reply(b"end", await self._request(**arguments))
            else:
                await reply(b"end", orjson.dumps(await self._unary[call](**arguments)))
        except Exception as error:
            await reply(b"error", orjson.dumps(_describe_error(error)))

    async def _describe_session(self) -> dict[str, Any]:
        session = self._session
        return {
            "server": session.config.server,
            "namespace": session.namespace,
            "namespaceChosen": bool(session.options.namespace) or session.namespace != "default",
            "opensPorts": forwarding.opens_ports(),
        }

    async def _stopped(self) -> componentstates.States:
        states = await asyncio.to_thread(componentstates.components, self._session.config)
        return states | await componentstates.locked(self._session.config, states)

    async def _diagnose(self, path: str) -> dict[str, Any]:
        stopped = await self._stopped()
        return (await diagnose(self._client, await self._client.json("GET", path), stopped=stopped)).to_json()

    async def _survey(self, namespace: str) -> dict[str, Any]:
        """Return what the bare ``mk8s why`` finds. An API server that does not answer is an error, not health."""
        stopped = await self._stopped()
        if await componentstates.is_starting(self._client, stopped):
            return componentstates.survey_without_api(stopped).to_json()
        await self._client.request("GET", "/api")
        return (await survey(self._client, namespace, stopped=stopped)).to_json()

    async def _topology(self, namespace: str) -> dict[str, Any]:
        """Return the map's graph. An API server that does not answer is an error, not an empty cluster."""
        await self._client.request("GET", "/api")
        return (await read_topology(self._client, namespace)).to_json()

    async def _trace(self, path: str, everything: bool) -> dict[str, Any]:
        """Return the rows and milestones that ``mk8s trace`` prints for the trace at ``path``, and its totals."""
        trace = await self._client.json("GET", path)
        rows = tracerows.rows(trace["spans"], everything=everything)
        return {
            "rows": [_describe_row(row) for row in rows],
            "sources": [source for source in {row.span["source"] for row in rows} if steps.source_file(source)],
            "pods": [
                {**history._asdict(), "milestones": [milestone._asdict() for milestone in history.milestones]}
                for history in pod_histories(trace["spans"])
            ],
            "spanCount": len(trace["spans"]),
            "droppedSpans": trace["droppedSpans"],
        }

    async def _request(self, method: str, path: str, **options: Any) -> bytes:
        content = (await self._client.request(method, path, **options)).content
        return secrets.conceal_response(content) if secrets.holds_secrets(path) else content

    def _stream(self, path: str, **options: Any) -> AsyncGenerator[bytes]:
        chunks = cast(AsyncGenerator[bytes], self._client.stream(path, **options))
        return secrets.conceal_watch(chunks) if secrets.holds_secrets(path) else chunks

    async def _exec(self, shell_input: _Input, path: str, params: dict[str, Any]) -> AsyncGenerator[bytes]:
        """Run a command in a container and yield its output, each piece preceded by its channel number."""
        async with streams.connect(self._client, path, params, _EXEC_PROTOCOLS) as channels:

            async def forward() -> None:
                with contextlib.suppress(OSError):  # the reader reports a broken connection
                    while True:
                        await channels.send(*await shell_input.get())

            forwarding = asyncio.create_task(forward())
            try:
                async for channel, data in channels.received():
                    yield bytes([channel]) + data
            finally:
                forwarding.cancel()


def _describe_row(row: tracerows.Row) -> dict[str, Any]:
    return {
        "span": row.span,
        "depth": row.depth,
        "text": row.text,
        "problem": row.problem,
        "explanation": steps.explain(row.span),
        "scores": steps.scores(row.span),
    }


def _describe_error(error: Exception) -> dict[str, Any]:
    """Return the error for the page, with an HTTP status code; 0 means that the API server was not reached."""
    if isinstance(error, ApiError):
        return {"code": error.code, "message": error.message}
    if isinstance(error, TransportError):
        return {"code": 0, "message": error_text(error)}
    if isinstance(error, CliError | ConfigError):
        return {"code": 400, "message": str(error)}
    log.error("a call of the dashboard failed", exc_info=error)
    return {"code": 500, "message": f"mk8s dashboard failed: {error!r}; its terminal has the details"}
