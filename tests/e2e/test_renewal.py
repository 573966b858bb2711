"""Certificate renewal, in a cluster whose certificates last only seconds."""

import asyncio
import signal
import ssl
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from minik8s.kubeclient import Client, Config
from tests.e2e.conftest import start_and_purge
from tests.e2e.running import Running, eventually
from tests.waiting import stretched

pytestmark = [pytest.mark.cluster, pytest.mark.binary("kubectl")]

#: Renewal has the last third of it, and a check on a loaded machine takes seconds.
LIFE = 30


@pytest.fixture(scope="module")
def renewing(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Running]:
    file = tmp_path_factory.mktemp("renewal") / "cluster.yaml"
    file.write_text(f"certificateValidityPeriod: {LIFE}s\n")
    for made in start_and_purge(tmp_path_factory.mktemp("home"), "renewal"):
        made.up("--config", str(file))
        yield made


def test_clients_are_unaffected_by_certificate_renewal(renewing: Running) -> None:
    pids = {row["name"]: row["pid"] for row in renewing.status()["processes"]}
    shown = asyncio.run(asyncio.wait_for(_use(renewing.home.kubeconfig, 2 * LIFE), 10 * LIFE))
    assert len(shown) >= 3, "the API server shows a new certificate again and again"
    assert {row["name"]: row["pid"] for row in renewing.status()["processes"]} == pids


@pytest.mark.parametrize("process", ["etcd-0", "apiserver-0"])
def test_restarted_component_reconnects_with_renewed_certificates(renewing: Running, process: str) -> None:
    """All other components have outlived the certificates that they started with."""
    killed = renewing.record(process)
    killed.kill(signal.SIGKILL)
    eventually(lambda: renewing.record(process).pid != killed.pid, f"{process} is started again")
    eventually(renewing.healthy, "all is well again")
    renewing.kubectl("create", "configmap", f"after-{process}")


async def _use(kubeconfig: Path, seconds: float) -> set[bytes]:
    """Use the API for ``seconds``, failing on any error. Return the serving certificates that new connections saw."""
    shown = set()
    async with Client(Config.load(str(kubeconfig))) as old:
        maps = old.resource("v1", "configmaps")
        version = (await maps.list("default"))["metadata"]["resourceVersion"]
        events = aiter(maps.watch("default", resource_version=version, bookmarks=False))
        end, number = time.monotonic() + seconds, 0
        while time.monotonic() < end:
            config, number = Config.load(str(kubeconfig)), number + 1
            async with Client(config) as new:
                made = await new.resource("v1", "configmaps").create({"metadata": {"name": f"{number}"}}, "default")
                await new.request("GET", "/api/v1/nodes/node-1/proxy/stats/summary")
            event = await asyncio.wait_for(anext(events), stretched(10))
            assert event.object == made, "one watch sees them all"
            shown.add(await _shown(config))
            await asyncio.sleep(0.2)
    return shown


async def _shown(config: Config) -> bytes:
    host, _, port = config.server.removeprefix("https://").partition(":")
    _, writer = await asyncio.open_connection(host, int(port), ssl=config.ssl_context())
    connection: ssl.SSLObject = writer.get_extra_info("ssl_object")
    writer.transport.abort()
    return connection.getpeercert(binary_form=True) or b""
