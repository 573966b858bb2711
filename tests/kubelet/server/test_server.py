"""Tests of the kubelet's server over real TLS: access control and each endpoint."""

import asyncio
import json
import struct
from typing import Any

import pytest

from tests.kubelet.conftest import Node, state
from tests.kubelet.server.client import KubeletClient, target
from tests.scrapes import total


@pytest.fixture
async def web(node: Node) -> KubeletClient:
    """Start a node with a running pod ``web``, and return a client of its kubelet."""
    await node.start()
    await node.create("web")
    await node.running("web")
    return KubeletClient(node)


async def test_endpoints_other_than_health_require_node_proxy_permission(node: Node) -> None:
    await node.start()
    nobody = KubeletClient(node, certificate=False)
    other = KubeletClient(node, "system:node:other", "system:nodes")
    for path in ("/livez", "/readyz"):
        assert await nobody.get(path) == (200, "ok")
    assert (await other.get("/readyz"))[0] == 200
    for path in ("/healthz", "/pods", "/metrics", "/containerLogs/a/b/c", "/exec/a/b/c", "/none"):
        assert (await nobody.get(path))[0] == 401
        assert (await other.get(path))[0] == 403
    refused = "Forbidden (user=system:node:other, verb=create, resource=nodes, subresource(s)=[proxy])\n"
    assert await other.get("/run/a/b/c", "POST") == (403, refused)
    # The API server's own identity: bound to system:kubelet-api-admin, not in system:masters.
    api_server = KubeletClient(node, "kube-apiserver-kubelet-client", "")
    assert await api_server.get("/healthz") == (200, "ok")
    code, body = await api_server.get("/pods")
    assert (code, json.loads(body)["kind"]) == (200, "PodList")


async def test_terminations_and_starts_with_a_user_namespace_are_counted(node, web):
    async def counters():
        _, text = await web.get("/metrics")
        return (
            total(text, "kubelet_terminated_containers_total", container_type="container", exit_code="139"),
            total(text, "kubelet_started_user_namespaced_pods_total"),
            total(text, "kubelet_started_user_namespaced_pods_errors_total"),
        )

    terminations, starts, errors = await counters()
    node.runtime.exit(node.runtime.find("c").id, 139)
    await node.pod("web", "restarted", lambda pod: pod["status"]["containerStatuses"][0]["restartCount"] == 1)
    await node.create("isolated", hostUsers=False)
    await node.running("isolated")
    node.runtime.fail["create_container"] = "no space left"
    await node.create("broken", hostUsers=False)
    await node.pod("broken", "failed to start", lambda pod: "no space left" in str(pod["status"]))
    assert await counters() == (terminations + 1, starts + 2, errors + 1)


async def test_metrics_role_grants_only_metrics(node: Node) -> None:
    await node.start()
    rbac, name = "rbac.authorization.k8s.io/v1", f"scraper-of-{node.name}"
    rules = [{"apiGroups": [""], "resources": ["nodes/metrics", "nodes/pods"], "verbs": ["get"]}]
    reference = {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": name}
    account = {"kind": "ServiceAccount", "name": "scraper", "namespace": node.namespace}
    meta = {"name": name}
    for plural, kind, rest in (
        ("clusterroles", "ClusterRole", {"rules": rules}),
        ("clusterrolebindings", "ClusterRoleBinding", {"roleRef": reference, "subjects": [account]}),
    ):
        await node.api.resource(rbac, plural).create({"apiVersion": rbac, "kind": kind, "metadata": meta, **rest})
    accounts = node.api.resource("v1", "serviceaccounts")
    await accounts.create({"metadata": {"name": "scraper", "namespace": node.namespace}})
    path = accounts.path(node.namespace, "scraper", "token")
    asked = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest", "spec": {}}
    token = (await node.api.json("POST", path, body=asked))["status"]["token"]
    scraper = KubeletClient(node, certificate=False, token=token)
    assert (await scraper.get("/metrics"))[0] == 200
    assert (await scraper.get("/pods"))[0] == 200
    assert (await scraper.get("/healthz"))[0] == 403
    assert (await KubeletClient(node, certificate=False, token="wrong").get("/healthz"))[0] == 401
    code, text = await scraper.get("/configz")
    assert (code, "subresource(s)=[configz proxy]" in text) == (403, True)
    assert (await KubeletClient(node, certificate=False, token="wrong").get("/metrics"))[0] == 401


async def test_readyz_fails_until_pods_are_synced(node: Node) -> None:
    node.runtime.fail["start"] = "the engine is not up yet"
    await node.start(wait=False)
    client = KubeletClient(node, certificate=False)

    async def listening() -> bool:
        try:
            return (await client.get("/livez"))[0] == 200
        except OSError:
            return False

    await node.until("the server", listening)
    code, body = await client.get("/readyz")
    assert code == 500
    assert "not registered" in body
    del node.runtime.fail["start"]

    async def ready() -> bool:
        return (await client.get("/readyz"))[0] == 200

    await node.until("readiness", ready)


async def test_pods_are_shown_with_their_status(node: Node, web: KubeletClient) -> None:
    items = json.loads((await web.get("/pods"))[1])["items"]
    assert [(p["metadata"]["name"], p["status"]["phase"]) for p in items] == [("web", "Running")]


async def test_container_logs_endpoint_returns_container_output(node: Node, web: KubeletClient) -> None:
    running = node.runtime.find("c")
    assert running is not None
    with open(running.log_path, "w") as file:
        file.write("2026-01-01T00:00:01.0Z stdout F one\n2026-01-01T00:00:02.0Z stderr F two\n")
    assert await web.get(target("containerLogs", node, "web")) == (200, "one\ntwo\n")
    assert await web.get(target("containerLogs", node, "web", tailLines="1")) == (200, "two\n")
    code, body = await web.get(target("containerLogs", node, "web", previous="true"))
    assert (code, body) == (400, 'previous terminated container "c" in pod "web" not found')
    assert (await web.get(target("containerLogs", node, "none")))[0] == 404
    assert (await web.get(target("containerLogs", node, "web", "none")))[0] == 404
    assert (await web.get(target("containerLogs", node, "web", tailLines="x")))[0] == 400


async def test_previous_run_log_is_served(node: Node, web: KubeletClient) -> None:
    first = node.runtime.find("c")
    assert first is not None
    with open(first.log_path, "w") as file:
        file.write("2026-01-01T00:00:01.0Z stdout F before\n")
    node.runtime.exit(first.id, 1)
    await node.pod("web", "restarted", lambda p: p["status"]["containerStatuses"][0]["restartCount"] == 1)
    assert await web.get(target("containerLogs", node, "web", previous="true")) == (200, "before\n")


async def test_a_container_that_waits_has_no_log_yet(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("minik8s.kubelet.kuberuntime.imagemanager._ERROR_SHOWN_SECONDS", 600)
    await node.start()
    await node.create("p", {"image": "none:1"})
    await node.pod("p", "no image", lambda p: state(p).get("waiting", {}).get("reason") == "ErrImagePull")
    code, body = await KubeletClient(node).get(target("containerLogs", node, "p"))
    assert (code, body) == (400, 'container "c" in pod "p" is waiting to start: image can\'t be pulled')


@pytest.mark.parametrize("protocol", ["v5.channel.k8s.io", "v4.channel.k8s.io"])
async def test_websocket_exec_returns_output_and_exit_status(node: Node, web: KubeletClient, protocol: str) -> None:
    socket = await web.websocket(
        target("exec", node, "web", command=["exit", "3"], output="1", error="1"), f"{protocol}, other"
    )
    assert socket.protocol == protocol
    channels = await socket.channels()
    assert channels[1] == b"exit 3\n"
    assert channels[2] == b"leaving\n"
    status = json.loads(channels[3])
    assert status["reason"] == "NonZeroExitCode"
    assert status["details"]["causes"] == [{"reason": "ExitCode", "message": "3"}]


async def test_exec_takes_a_url_of_over_64_kib(node: Node, web: KubeletClient) -> None:
    script = "$" * 30_000  # each takes three bytes
    path = target("exec", node, "web", command=["exit", "0", script], output="1")
    socket = await web.websocket(path, "v5.channel.k8s.io")
    assert (await socket.channels())[1] == f"exit 0 {script}\n".encode()


async def test_exec_without_a_command_is_refused(node: Node, web: KubeletClient) -> None:
    answer = await web.get(target("exec", node, "web", output="1"), "POST")
    assert answer == (400, "you must specify at least 1 command for the container")


async def test_websocket_exec_forwards_stdin_and_its_close_signal(node: Node, web: KubeletClient) -> None:
    socket = await web.websocket(target("exec", node, "web", command="cat", input="1", output="1"), "v5.channel.k8s.io")
    socket.send(b"\x00hello")
    socket.send(bytes([255, 0]))
    channels = await socket.channels()
    assert channels[1] == b"cat\nHELLO"
    assert json.loads(channels[3])["status"] == "Success"


async def test_tty_exec_supports_resize_and_merges_output(node: Node, web: KubeletClient) -> None:
    path = target("exec", node, "web", command="sh", input="1", output="1", tty="1")
    socket = await web.websocket(path, "v4.channel.k8s.io")
    socket.send(b'\x04{"Width":80,"Height":24}')
    seen = b""
    async for message in socket.messages():
        assert message[0] != 2
        seen += message[1:]
        if b"80x24" in seen:
            break
    socket.close()


async def test_spdy_exec_forwards_stdin_and_returns_output_and_status(node: Node, web: KubeletClient) -> None:
    path = target("exec", node, "web", command="cat", input="1", output="1", error="1")
    spdy = await web.spdy(path, "v4.channel.k8s.io")
    assert spdy.protocol == "v4.channel.k8s.io"
    numbers = {kind: spdy.open(streamtype=kind) for kind in ("error", "stdin", "stdout", "stderr")}
    spdy.send(numbers["stdin"], b"hello", fin=True)
    streams = await spdy.streams({numbers["error"], numbers["stdout"]})
    assert streams[numbers["stdout"]] == b"cat\nHELLO"
    assert json.loads(streams[numbers["error"]])["status"] == "Success"
    assert spdy.replies == set(numbers.values())
    spdy.close()


async def test_client_disconnect_kills_its_exec_session(node: Node, web: KubeletClient) -> None:
    sessions: list[Any] = []
    start = node.runtime.exec

    async def remember(*args: Any, **kwargs: Any) -> Any:
        sessions.append(await start(*args, **kwargs))
        return sessions[-1]

    node.runtime.exec = remember  # type: ignore[method-assign]
    path = target("exec", node, "web", command="cat", input="1", output="1")
    socket = await web.websocket(path, "v5.channel.k8s.io")
    async for message in socket.messages():
        if message.startswith(b"\x01cat"):
            break
    socket.close()
    await node.until("the command killed", lambda: sessions[0].killed)


async def test_attach_reports_success_regardless_of_the_exit_code(node: Node, web: KubeletClient) -> None:
    socket = await web.websocket(target("attach", node, "web", input="1", output="1"), "v5.channel.k8s.io")
    socket.send(bytes([255, 0]))
    channels = await socket.channels()
    assert channels[1] == b"attached\n"
    assert json.loads(channels[3])["status"] == "Success"


@pytest.mark.parametrize(
    ("query", "headers", "code"),
    [
        ({"command": "x", "output": "1"}, (), 400),
        ({"command": "x"}, ("Connection: Upgrade", "Upgrade: websocket"), 400),
        ({"output": "1"}, ("Connection: Upgrade", "Upgrade: websocket"), 400),
        ({"command": "x", "output": "1"}, ("Connection: Upgrade", "Upgrade: h2c"), 400),
        (
            {"command": "x", "output": "1"},
            ("Connection: Upgrade", "Upgrade: websocket", "Sec-WebSocket-Protocol: v9.channel.k8s.io"),
            403,
        ),
    ],
)
async def test_invalid_upgrade_request_is_rejected(
    node: Node, web: KubeletClient, query: dict[str, str], headers: tuple[str, ...], code: int
) -> None:
    found, _, _, writer = await web.open("GET", target("exec", node, "web", **query), *headers)
    writer.close()
    assert found == code


async def _echo() -> tuple[asyncio.Server, int]:
    async def handle(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write((await reader.readline()).upper())
        await writer.drain()
        writer.close()

    server = await asyncio.start_server(handle, "127.0.0.1", 0)
    return server, server.sockets[0].getsockname()[1]


async def test_ports_are_forwarded_by_spdy(node: Node, web: KubeletClient) -> None:
    server, port = await _echo()
    async with server:
        spdy = await web.spdy(target("portForward", node, "web", ""), "portforward.k8s.io")
        for request in ("0", "1"):
            headers = {"port": str(port), "requestid": request}
            error, data = spdy.open(streamtype="error", **headers), spdy.open(streamtype="data", **headers)
            spdy.send(data, b"hello\n")
            assert (await spdy.streams({data, error})) == {data: b"HELLO\n", error: b""}
        spdy.close()


async def test_forwarding_to_a_closed_port_reports_on_the_error_stream(node: Node, web: KubeletClient) -> None:
    server, port = await _echo()
    server.close()
    await server.wait_closed()
    spdy = await web.spdy(target("portForward", node, "web", ""), "portforward.k8s.io")
    headers = {"port": str(port), "requestid": "0"}
    error, data = spdy.open(streamtype="error", **headers), spdy.open(streamtype="data", **headers)
    streams = await spdy.streams({data, error})
    assert streams[error].startswith(f"error forwarding port {port} to pod".encode())
    spdy.close()


async def test_ports_are_forwarded_by_websocket(node: Node, web: KubeletClient) -> None:
    server, port = await _echo()
    async with server:
        socket = await web.websocket(target("portForward", node, "web", "", port=str(port)), "v4.channel.k8s.io")
        socket.send(b"\x00hello\n")
        channels = await socket.channels()
    assert channels[0] == struct.pack("<H", port) + b"HELLO\n"
    assert channels[1] == struct.pack("<H", port)

    await server.wait_closed()
    refused = await web.websocket(target("portForward", node, "web", "", port=str(port)), "v4.channel.k8s.io")
    assert b"error forwarding port" in (await refused.channels())[1], "the socket is closed after the error"


async def test_metrics_and_stats_endpoints_are_served(node: Node, web: KubeletClient) -> None:
    code, body = await web.get("/metrics/resource")
    assert code == 200
    assert f'container_cpu_usage_seconds_total{{container="c",namespace="{node.namespace}",pod="web"}} 1.5' in body
    assert "node_memory_working_set_bytes" in body
    assert 'container_cpu_usage_seconds_total{container="c",cpu="total",' in (await web.get("/metrics/cadvisor"))[1]
    summary = json.loads((await web.get("/stats/summary"))[1])
    assert summary["node"]["nodeName"] == node.name
    assert summary["pods"][0]["memory"]["workingSetBytes"] == 4096
    _, metrics = await web.get("/metrics")
    assert "kubelet_running_pods 1" in metrics
    assert total(metrics, "kubernetes_build_info") == 1
    assert total(metrics, "kubelet_pleg_relist_duration_seconds_bucket", le="+Inf") >= 1
    assert total(metrics, "kubelet_pod_worker_duration_seconds_bucket", operation_type="create", le="+Inf") >= 1
    config = json.loads((await web.get("/configz"))[1])["kubeletconfig"]
    assert config["port"] == node.port


async def test_run_endpoint_returns_command_output(node: Node, web: KubeletClient) -> None:
    async def answer(container_id: str, command: list[str]) -> tuple[bytes, bytes, int]:
        return " ".join(command).encode(), b"", 0

    node.runtime.exec_answer = answer
    assert await web.get(target("run", node, "web", cmd="ls -l"), "POST") == (200, "ls -l")
