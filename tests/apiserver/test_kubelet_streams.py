"""Logs and upgraded connections against a fake kubelet: the requests that it gets, and that every byte arrives."""

import asyncio
import hashlib
import os
import ssl
from typing import Any

import httpx
import pytest
import websocket

from tests.apiserver.conftest import ANY_STORE, Api
from tests.apiserver.fake_kubelet import FakeKubelet
from tests.apiserver.fake_kubelet import kubelet as kubelet
from tests.apiserver.handlers.sockets import connect
from tests.apiserver.harness import TOKEN, ApiServer
from tests.apiserver.manifests import pod

pytestmark = ANY_STORE


@pytest.fixture
async def path(api: Api, namespace: str, kubelet: FakeKubelet) -> str:
    """Create a pod on the fake kubelet's node and return its path."""
    await api.http.delete("/api/v1/nodes/n9")
    await api.create("/api/v1/nodes", {"metadata": {"name": "n9"}})
    status: dict[str, Any] = {"addresses": [{"type": "InternalIP", "address": "127.0.0.1"}]}
    status["daemonEndpoints"] = {"kubeletEndpoint": {"Port": kubelet.port}}
    await api.patch("/api/v1/nodes/n9/status", {"status": status})
    await api.synced("/api/v1/nodes")
    await api.create(f"/api/v1/namespaces/{namespace}/pods", pod("p", nodeName="n9"))
    return f"/api/v1/namespaces/{namespace}/pods/p"


async def test_log_requests_are_proxied_with_their_options(
    api: Api, path: str, kubelet: FakeKubelet, namespace: str
) -> None:
    response = await api.http.get(f"{path}/log", params={"tailLines": "7", "timestamps": "true", "follow": "false"})
    assert response.text == "one\ntwo\nthree\n"
    assert response.headers["content-type"] == "text/plain"
    assert kubelet.requests[0].startswith(f"GET /containerLogs/{namespace}/p/c?timestamps=true&tailLines=7 HTTP/1.1")
    assert kubelet.user == "kube-apiserver-kubelet-client"
    assert TOKEN not in kubelet.requests[0], "the client's credentials stay here"


async def test_a_followed_log_that_is_cut_off_does_not_look_complete(api: Api, path: str) -> None:
    with pytest.raises(httpx.RemoteProtocolError):
        await api.http.get(f"{path}/log", params={"follow": "true"})


async def test_websocket_logs_are_sent_as_binary_or_base64(server: ApiServer, path: str) -> None:
    def read(*protocols: str) -> tuple[str | None, bytes]:
        socket, text = connect(server, f"{path}/log", *protocols), b""
        while True:
            kind, data = socket.recv_data()
            if kind == websocket.ABNF.OPCODE_CLOSE:
                return socket.getsubprotocol(), text
            text += data + b"|"

    assert await asyncio.to_thread(read) == (None, b"|one\n|two\n|three\n|")
    assert await asyncio.to_thread(read, "binary.k8s.io") == ("binary.k8s.io", b"|one\n|two\n|three\n|")
    assert await asyncio.to_thread(read, "base64.binary.k8s.io") == (
        "base64.binary.k8s.io",
        b"|b25lCg==|dHdvCg==|dGhyZWUK|",
    )
    with pytest.raises(websocket.WebSocketBadStatusException, match="403"):
        await asyncio.to_thread(read, "v4.channel.k8s.io")


async def test_a_kubelets_error_message_reaches_the_client(api: Api, path: str, kubelet: FakeKubelet) -> None:
    status = await api.get(f"{path}/log", code=400, previous="true")
    assert status["message"] == 'previous terminated container "c" in pod "p" not found'
    status = await api.get(f"{path}/log", code=400, container="other")
    assert status["message"] == "container other is not valid for pod p"
    await api.get(f"{path}/log", code=422, tailLines="-1")


async def test_an_unreachable_kubelet_gives_an_error_with_its_address(
    api: Api, path: str, kubelet: FakeKubelet
) -> None:
    gone = {"daemonEndpoints": {"kubeletEndpoint": {"Port": 1}}}
    await api.patch("/api/v1/nodes/n9/status", {"status": gone})
    status = await api.get(f"{path}/log", code=500)
    assert "dial tcp 127.0.0.1:1" in status["message"]


async def test_a_nodes_proxy_reaches_any_path_of_its_kubelet(api: Api, path: str, kubelet: FakeKubelet) -> None:
    response = await api.http.get("/api/v1/nodes/n9/proxy/containerLogs/x?a=b")
    assert (response.status_code, response.text) == (200, "one\ntwo\nthree\n")
    assert kubelet.requests[0].startswith("GET /containerLogs/x?a=b HTTP/1.1")
    refused = await api.http.post("/api/v1/nodes/n9/proxy/run/x", content=b"cmd=ls")
    assert (refused.status_code, refused.text) == (400, "unable to upgrade: missing upgrade headers")
    assert (await api.http.get("/api/v1/nodes/none/proxy/stats")).status_code == 404


async def upgrade(
    server: ApiServer, target: str, early: bytes = b""
) -> tuple[asyncio.StreamReader, asyncio.StreamWriter, bytes]:
    context = ssl.create_default_context(cafile=str(server.pki.ca))
    reader, writer = await asyncio.open_connection("127.0.0.1", server.port, ssl=context)
    head = f"POST {target} HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer {TOKEN}\r\n"
    writer.write((head + "Connection: Upgrade\r\nUpgrade: echo\r\nContent-Length: 0\r\n\r\n").encode() + early)
    return reader, writer, await reader.readuntil(b"\r\n\r\n")


async def test_an_upgraded_connection_carries_every_byte_both_ways(
    server: ApiServer, path: str, kubelet: FakeKubelet, namespace: str
) -> None:
    reader, writer, head = await upgrade(server, f"{path}/exec?command=ls&command=-l&stdin=true&tty=true", b"early")
    assert head.startswith(b"HTTP/1.1 101 ")
    assert await reader.readexactly(5) == b"early"
    assert kubelet.requests[0].startswith(f"POST /exec/{namespace}/p/c?command=ls&command=-l&input=1&tty=1 HTTP/1.1")
    sent = os.urandom(4 << 20)

    async def send() -> None:
        for i in range(0, len(sent), 1 << 16):
            writer.write(sent[i : i + (1 << 16)])
            await writer.drain()

    async def receive() -> bytes:
        return hashlib.sha256(await reader.readexactly(len(sent))).digest()

    async with asyncio.timeout(30):
        _, received = await asyncio.gather(send(), receive())
    assert received == hashlib.sha256(sent).digest()
    writer.close()


async def test_a_command_of_over_64_kib_reaches_the_kubelet(server: ApiServer, path: str, kubelet: FakeKubelet) -> None:
    script = "x" * 100_000
    _, writer, head = await upgrade(server, f"{path}/exec?command={script}&stdout=true")
    writer.close()
    assert head.startswith(b"HTTP/1.1 101 ")
    assert f"?command={script}&" in kubelet.requests[0]


async def test_without_an_upgrade_exec_is_a_bad_request(api: Api, path: str, kubelet: FakeKubelet) -> None:
    status = await api.call("POST", f"{path}/exec", params={"command": "ls"}, code=400)
    assert status["message"] == "Upgrade request required"


async def test_an_upgrade_without_credentials_is_rejected(server: ApiServer, path: str) -> None:
    context = ssl.create_default_context(cafile=str(server.pki.ca))
    reader, writer = await asyncio.open_connection("127.0.0.1", server.port, ssl=context)
    writer.write(
        f"POST {path}/exec?command=ls HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: echo\r\n\r\n".encode()
    )
    assert (await reader.readuntil(b"\r\n")).startswith(b"HTTP/1.1 401")
    writer.close()


@pytest.mark.parametrize("subresource", ["exec", "attach", "portforward", "proxy"])
async def test_a_connection_cannot_be_a_dry_run(api: Api, namespace: str, subresource: str) -> None:
    target = f"/api/v1/namespaces/{namespace}/pods/absent/{subresource}"
    refused = await api.call("POST", target, code=400, params={"dryRun": "All", "command": "true", "stdout": "true"})
    assert refused["message"] == "dryRun is not supported"
