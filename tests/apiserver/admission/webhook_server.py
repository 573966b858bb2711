"""An admission webhook server that runs in the test's process.

Each path has a handler that maps an ``AdmissionRequest`` to a response, or to raw bytes to simulate a misbehaving
server.
"""

import asyncio
import base64
import json
import ssl
from collections import defaultdict
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from typing import Any

from minik8s.apimachinery.meta import Object
from tests.apiserver.harness import Pki

Handler = Callable[[Object], Object | bytes | Awaitable[Object | bytes]]


def patch(*operations: Object) -> Object:
    data = base64.b64encode(json.dumps(operations).encode()).decode()
    return {"allowed": True, "patchType": "JSONPatch", "patch": data}


def deny(why: str) -> Object:
    return {"allowed": False, "status": {"message": why, "code": 403, "reason": "Forbidden"}}


class WebhookServer:
    def __init__(self, pki: Pki, name: str, port: int) -> None:
        self.bundle = base64.b64encode(pki.ca.read_bytes()).decode()
        self.name, self.port = name, port
        self.handlers: dict[str, Handler] = {}
        self.asked: defaultdict[str, list[Object]] = defaultdict(list)
        """The ``AdmissionRequest`` objects received, by path."""
        self.targets: list[str] = []
        self.last_head = ""
        self.connections = 0
        self._open: dict[asyncio.Task[Any], asyncio.StreamWriter] = {}

    def on(self, path: str, answer: Handler | Object) -> Object:
        """Register a handler and return the ``clientConfig`` of a webhook that calls it."""
        self.handlers[path] = answer if callable(answer) else lambda request: answer
        return {"url": f"https://127.0.0.1:{self.port}{path}", "caBundle": self.bundle}

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.connections += 1
        task = asyncio.current_task()
        assert task is not None, "a connection is served by a task"
        self._open[task] = writer
        try:
            while head := (await reader.readuntil(b"\r\n\r\n")).decode():
                await self._answer(head, reader, writer)
        except asyncio.IncompleteReadError, asyncio.CancelledError, OSError:
            pass  # the client is gone, or the test is over
        finally:
            writer.close()
            del self._open[task]

    async def close(self) -> None:
        """Close all client connections and cancel the requests in progress."""
        tasks = list(self._open)
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    async def _answer(self, head: str, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        length = int(head.lower().partition("content-length: ")[2].split("\r\n")[0])
        review = json.loads(await reader.readexactly(length))
        target = head.split(" ")[1]
        path = target.partition("?")[0]
        self.targets.append(target)
        self.last_head = head
        self.asked[path].append(review["request"])
        answer: Any = self.handlers[path](review["request"])
        if asyncio.iscoroutine(answer):
            answer = await answer
        if isinstance(answer, bytes):
            writer.write(answer)
            await writer.drain()
            writer.close()
            return
        body = json.dumps({**review, "request": None, "response": {"uid": review["request"]["uid"], **answer}}).encode()
        writer.write(
            b"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n" % len(body) + body
        )
        await writer.drain()


@asynccontextmanager
async def running(pki: Pki, host: str = "hook.default.svc") -> AsyncIterator[WebhookServer]:
    """Run a webhook server whose certificate is valid for ``host`` as well as the local machine."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*pki.issue(f"webhook-{host}", "webhook", server=True, hosts=[host]))
    hooks = WebhookServer(pki, host, 0)
    listener = await asyncio.start_server(hooks.serve, "127.0.0.1", 0, ssl=context)
    hooks.port = listener.sockets[0].getsockname()[1]
    try:
        yield hooks
    finally:
        listener.close()
        await hooks.close()
