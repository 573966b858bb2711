"""client-go's informer, as run by the newest ``kubectl wait``: streamed initial list, lost connections and expired
versions.
"""

import asyncio
import contextlib
import os
import re
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import pytest

from tests import kubectls
from tests.apiserver.conftest import Api, http_client
from tests.apiserver.harness import TOKEN, ApiServer, Pki, Store
from tests.apiserver.history import compact
from tests.apiserver.manifests import config_map
from tests.waiting import eventually_async

pytestmark = pytest.mark.binary("kubectl")
COLLECTION = "/api/v1/namespaces/default/configmaps"


class Wire:
    """A TCP forwarder to the server that can be cut, after which ``port`` refuses connections."""

    def __init__(self, port: int) -> None:
        self._to = port
        self.port = 0
        self._listening: asyncio.Server | None = None
        self._open: set[asyncio.StreamWriter] = set()
        self._carried = 0

    async def mend(self) -> None:
        self._listening = await asyncio.start_server(self._forward, "127.0.0.1", self.port)
        self.port = self._listening.sockets[0].getsockname()[1]

    def cut(self) -> None:
        assert self._listening is not None
        self._listening.close()
        self.drop()

    async def _forward(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        there, back = await asyncio.open_connection("127.0.0.1", self._to)
        mine = {writer, back}
        self._open |= mine
        try:
            await asyncio.gather(self._pass(reader, back), self._pass(there, writer))
        finally:
            self._open -= mine
            for end in mine:
                end.close()

    async def _pass(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.suppress(ConnectionError):
            while data := await reader.read(65536):
                writer.write(data)
                await writer.drain()
                self._carried += len(data)
        writer.close()

    def drop(self) -> None:
        """Close the open connections abruptly, without a TLS or HTTP ending."""
        for writer in list(self._open):
            writer.close()

    @contextlib.asynccontextmanager
    async def something_carried(self) -> AsyncIterator[None]:
        """On exit, wait until more bytes have been forwarded than on entry."""
        before = self._carried
        yield
        await eventually_async(lambda: self._carried != before)


@pytest.fixture
def server(tmp_path: Path, pki: Pki) -> Iterator[ApiServer]:
    """Start a server of the test's own, which it may restart."""
    store = Store(tmp_path / "store", "etcd_raft")
    started = ApiServer(tmp_path / "server", store, pki)
    try:
        store.start()
        started.start()
        yield started
    finally:
        started.stop()
        store.stop()


@pytest.fixture
async def wire(server: ApiServer) -> AsyncIterator[tuple[Wire, Path]]:
    """Yield a forwarder to the server, and a kubeconfig that uses it."""
    made = Wire(server.port)
    await made.mend()
    try:
        through = server.folder / "through-the-wire"
        through.write_text(server.kubeconfig.read_text().replace(server.url, f"https://127.0.0.1:{made.port}"))
        yield made, through
    finally:
        made.cut()


class Waiting:
    """A running ``kubectl wait`` whose request log the test reads."""

    def __init__(self, process: asyncio.subprocess.Process) -> None:
        self.process = process

    async def until(self, pattern: str) -> re.Match[str]:
        """Read kubectl's log up to the next line that matches the pattern."""
        assert self.process.stderr is not None
        seen = []
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(30):
                while line := (await self.process.stderr.readline()).decode():
                    seen.append(line)
                    if found := re.search(pattern, line):
                        return found
        raise AssertionError(f"kubectl did not say {pattern}:\n{''.join(seen)}")


async def test_an_informer_streams_its_list_resumes_after_a_disconnect_and_relists_after_410(
    server: ApiServer, wire: tuple[Wire, Path], tmp_path: Path
) -> None:
    connection, kubeconfig = wire
    async with http_client(server, headers={"authorization": f"Bearer {TOKEN}"}) as client:
        api = Api(client)
        await api.create(COLLECTION, config_map("a", x="1"))
        process = await asyncio.create_subprocess_exec(
            kubectls.default(), f"--kubeconfig={kubeconfig}", f"--cache-dir={tmp_path}", "-v=6", "wait", "configmap/a",
            "--for=jsonpath={.data.x}=done", "--timeout=60s", env={**os.environ, "KUBE_FEATURE_WatchListClient": "true"},
            stderr=asyncio.subprocess.PIPE, stdout=asyncio.subprocess.PIPE,
        )  # fmt: skip
        try:
            kubectl = Waiting(process)
            await kubectl.until(r"sendInitialEvents=true")
            await kubectl.until("received the bookmark that marks the end of initial events")

            # client-go relists after a watch that ends at once without any event.
            async with connection.something_carried():
                changed = await api.patch(f"{COLLECTION}/a", {"data": {"x": "2"}})
            connection.drop()
            resumed = await kubectl.until(r"/configmaps\?\S*resourceVersion=(\d+)\S*watch=true")
            assert "sendInitialEvents" not in resumed[0]
            assert resumed[1] == changed["metadata"]["resourceVersion"]

            async with connection.something_carried():
                await api.patch(f"{COLLECTION}/a", {"data": {"x": "3"}})
            connection.cut()
            await api.create(COLLECTION, config_map("b"))  # so that the client's version is not the newest one
            await asyncio.to_thread(server.stop)
            await compact(server)  # and so that no history reaches it
            await asyncio.to_thread(server.start)
            await connection.mend()
            await kubectl.until("too old resource version")
            await kubectl.until(r"sendInitialEvents=true")
            await kubectl.until("received the bookmark that marks the end of initial events")

            await api.patch(f"{COLLECTION}/a", {"data": {"x": "done"}})
            out, _ = await asyncio.wait_for(process.communicate(), 30)
            assert (process.returncode, out) == (0, b"configmap/a condition met\n")
        finally:
            if process.returncode is None:
                process.kill()
                await process.communicate()
