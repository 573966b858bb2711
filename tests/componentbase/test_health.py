import socket
import subprocess
import sys

import pytest

from minik8s.componentbase.health import HealthServer
from tests.componentbase.asgi import ask


async def test_failing_readiness_check_does_not_fail_liveness() -> None:
    server = HealthServer("127.0.0.1", 0)
    server.add_check("informers", lambda: "waiting for pods", ready_only=True)
    await server.start()
    try:
        assert (await ask(server, "/livez")).text == "ok"
        ready = await ask(server, "/readyz")
        assert ready.status_code == 500
        assert "[-]informers failed: waiting for pods" in ready.text
        assert "[+]ping ok" in (await ask(server, "/healthz?verbose")).text
        assert (await ask(server, "/elsewhere")).status_code == 404
        assert "python_info" in (await ask(server, "/metrics")).text
    finally:
        await server.stop()


async def test_a_process_is_not_ready_before_an_expected_check_exists() -> None:
    server = HealthServer("127.0.0.1", 0)
    server.expect_check("informer-sync")
    assert server._run_checks("/healthz", verbose=False) == (200, "ok")
    assert "[-]informer-sync failed: not started" in server._run_checks("/readyz", verbose=False)[1]
    server.add_check("informer-sync", lambda: None, ready_only=True)
    assert server._run_checks("/readyz", verbose=False) == (200, "ok")


async def test_metrics_endpoint_can_be_disabled() -> None:
    server = HealthServer("127.0.0.1", 0, metrics=False)
    await server.start()
    try:
        assert (await ask(server, "/healthz")).text == "ok"
        assert (await ask(server, "/metrics")).status_code == 404
    finally:
        await server.stop()


async def test_the_error_for_a_port_in_use_names_the_port() -> None:
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", 0))
        taken.listen()
        port = taken.getsockname()[1]
        with pytest.raises(OSError, match=rf"cannot listen on 127.0.0.1:{port}"):
            await HealthServer("127.0.0.1", port).start()


def test_health_endpoints_load_neither_uvicorn_nor_prometheus_client() -> None:
    program = "import sys, minik8s.kubeclient.secureserving; print(*sys.modules)"
    loaded = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True).stdout.split()
    assert "minik8s.componentbase.health" in loaded
    assert not {"uvicorn", "prometheus_client"} & set(loaded)
