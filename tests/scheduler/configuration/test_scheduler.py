"""A configured scheduler process with a real API server and fake extenders."""

import json
import sys
import threading
from collections.abc import AsyncIterator, Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import pytest
import yaml

from minik8s.apimachinery.meta import Object
from minik8s.kubeclient import Client, Config
from tests.apiserver.harness import ApiServer, Pki, Process, Store
from tests.ports import free_port
from tests.scheduler.objects import node, pod
from tests.waiting import eventually_async


class Gpus(BaseHTTPRequestHandler):
    """A fake extender that rejects the node ``empty``, prefers ``half``, and records its requests."""

    asked: list[tuple[str, Any]] = []

    def do_POST(self) -> None:
        body = json.loads(self.rfile.read(int(self.headers["content-length"])))
        self.asked.append((self.path, body))
        if self.path == "/gpus/filter":
            kept = [name for name in body["NodeNames"] if name != "empty"]
            answer: Any = {"NodeNames": kept, "FailedNodes": {"empty": "no GPU there"}}
        else:
            answer = [{"Host": name, "Score": 10 if name == "half" else 0} for name in body["NodeNames"]]
        content = json.dumps(answer).encode()
        self.send_response(200)
        self.send_header("content-length", str(len(content)))
        self.end_headers()
        self.wfile.write(content)

    def log_message(self, *args: Any) -> None:
        pass


@pytest.fixture(scope="module")
def gpus() -> Iterator[str]:
    with ThreadingHTTPServer(("127.0.0.1", 0), Gpus) as server:
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        yield f"http://127.0.0.1:{server.server_port}/gpus"
        server.shutdown()
        thread.join()


def configuration(gpus: str) -> Object:
    def extender(resource: str, url: str, **more: Any) -> Object:
        managed = [{"name": resource, "ignoredByScheduler": True}]
        return {"urlPrefix": url, "filterVerb": "filter", "managedResources": managed, **more}

    nobody = f"http://127.0.0.1:{free_port()}"
    packing = {"scoringStrategy": {"type": "MostAllocated"}}
    return {
        "apiVersion": "kubescheduler.config.k8s.io/v1",
        "kind": "KubeSchedulerConfiguration",
        "leaderElection": {"leaderElect": False},
        "profiles": [
            {"schedulerName": "default-scheduler"},
            {
                "schedulerName": "packed",
                "plugins": {"score": {"disabled": [{"name": "NodeResourcesBalancedAllocation"}]}},
                "pluginConfig": [{"name": "NodeResourcesFit", "args": packing}],
            },
        ],
        "extenders": [
            extender("example.com/gpu", gpus, prioritizeVerb="prioritize", weight=100, nodeCacheCapable=True),
            extender("example.com/away", nobody, ignorable=True),
            extender("example.com/needed", nobody),
        ],
    }


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory, gpus: str) -> Iterator[ApiServer]:
    folder = tmp_path_factory.mktemp("scheduler")
    store = Store(folder / "store", "etcd_raft")
    server = ApiServer(folder, store, Pki(folder / "pki"), "--disable-admission-plugins=ServiceAccount")
    config, scheduler = folder / "scheduler.yaml", None
    config.write_text(yaml.safe_dump(configuration(gpus)))
    try:
        store.start()
        server.start()
        kubeconfig = f"--kubeconfig={server.kubeconfig}"
        command = [sys.executable, "-m", "minik8s.scheduler", kubeconfig, "--secure-port=0", f"--config={config}"]
        scheduler = Process("scheduler", command, folder)
        yield server
    finally:
        if scheduler is not None:
            scheduler.stop()
        server.stop()
        store.stop()


@pytest.fixture
async def client(server: ApiServer) -> AsyncIterator[Client]:
    """Yield a client of a cluster with the nodes ``full``, ``half`` and ``empty``."""
    async with Client(Config.load(str(server.kubeconfig))) as client:
        nodes, pods = client.resource("v1", "nodes"), client.resource("v1", "pods")
        if not (await nodes.list())["items"]:
            for name, used in (("full", 3), ("half", 2), ("empty", 0)):
                made = await nodes.create(node(name))
                await nodes.update_status({**made, "status": node(name)["status"]})
                if used:
                    await pods.create(
                        asking(f"on-{name}", node_name=name, requests={"cpu": str(used), "memory": f"{2 * used}Gi"})
                    )
        yield client


def asking(name: str, *, scheduler: str = "default-scheduler", **more: Any) -> Object:
    made = pod(name, tolerations=[{"operator": "Exists"}], schedulerName=scheduler, **more)
    resources = made["spec"]["containers"][0].setdefault("resources", {})
    resources["limits"] = resources.get("requests", {})
    del made["metadata"]["uid"], made["metadata"]["resourceVersion"]
    return made


async def placed(client: Client, made: Object) -> str:
    """The node that the scheduler chose; the pod is removed again."""
    pods, name = client.resource("v1", "pods"), made["metadata"]["name"]
    await pods.create(made)

    async def node_name() -> str:
        return str((await pods.get(name, "default"))["spec"].get("nodeName", ""))

    found = await eventually_async(node_name, f"{name} has a node", 30)
    await pods.delete(name, "default", grace_period_seconds=0)
    return found


async def test_bin_packing_profile_picks_the_fullest_node_while_the_default_spreads(client: Client) -> None:
    small = {"cpu": "100m", "memory": "100Mi"}
    assert await placed(client, asking("packed", scheduler="packed", requests=small)) == "full"
    assert await placed(client, asking("spread", requests=small)) == "empty"


async def test_extender_is_obeyed_and_called_only_for_pods_it_manages(client: Client) -> None:
    assert await placed(client, asking("with-gpu", requests={"example.com/gpu": "1"})) == "half"
    assert await placed(client, asking("without")) == "empty"
    paths = [path for path, _ in Gpus.asked]
    assert paths == ["/gpus/filter", "/gpus/prioritize"]
    assert {body["Pod"]["metadata"]["name"] for _, body in Gpus.asked} == {"with-gpu"}
    assert sorted(Gpus.asked[1][1]["NodeNames"]) == ["full", "half"]


async def test_unreachable_extender_is_skipped_only_if_ignorable(client: Client) -> None:
    assert await placed(client, asking("may", requests={"example.com/away": "1"})) == "empty"
    pods = client.resource("v1", "pods")
    await pods.create(asking("must", requests={"example.com/needed": "1"}))

    async def refusal() -> str:
        conditions = (await pods.get("must", "default"))["status"].get("conditions") or ()
        return next((str(c["message"]) for c in conditions if c["type"] == "PodScheduled"), "")

    assert "cannot connect" in await eventually_async(refusal, "the pod's condition says why it waits", 30)
    await pods.delete("must", "default", grace_period_seconds=0)
