"""Measures a large cluster's control plane: memory, CPU at rest, lists, and a ``kill -9`` of the API server.

    python -m benchmarks.restart [--nodes 500] [--pods 15000]

The nodes are hollow. To save time the pods are copies of one running pod, written straight into the store in
ReplicaSets of 1,000; ``benchmarks.scale`` measures their creation. A probe renews a Lease ten times a second, and the
report has its slowest call during each step.
"""

import argparse
import asyncio
import contextlib
import ipaddress
import os
import signal
import time
import uuid
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import orjson

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.cluster.processes.health import memory
from minik8s.cluster.state import pidfile
from minik8s.cluster.state.spec import Spec
from minik8s.etcd_raft.client import EtcdClient, op_put
from minik8s.kubeclient import Client, Config, TransportError
from minik8s.testing import Cluster

SET_SIZE = 1000
REST_SECONDS = 20.0
API_SERVER = "apiserver-0"
MODEL = """
apiVersion: apps/v1
kind: ReplicaSet
metadata: {name: model}
spec:
  selector: {matchLabels: {app: model}}
  template:
    metadata: {labels: {app: model, tier: web}}
    spec:
      nodeName: hollow-1
      tolerations: [{operator: Exists}]
      containers: [{name: web, image: nginx, resources: {requests: {cpu: 10m, memory: 10Mi}}}]
"""
TABLE = {"accept": "application/json;as=Table;g=meta.k8s.io;v=v1"}


def pids(cluster: Cluster) -> dict[str, int]:
    """Return the pid of each process of the cluster."""
    records = {name: pidfile.load(cluster.home.run / f"{name}.pid") for name in cluster.home.processes_recorded()}
    return {name: record.pid for name, record in records.items() if record is not None and record.alive}


def cpu_seconds(cluster: Cluster) -> dict[str, float]:
    """Return the CPU time that each process has used."""
    stats = {name: Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2] for name, pid in pids(cluster).items()}
    return {name: sum(map(int, stat.split()[11:13])) / os.sysconf("SC_CLK_TCK") for name, stat in stats.items()}


def copies(owner: Object, pod: Object, nodes: list[Object], count: int) -> Iterator[Object]:
    """Yield ``count`` copies of a pod, spread over the nodes, and a copy of its ReplicaSet for each ``SET_SIZE``."""
    for first in range(0, count, SET_SIZE):
        name = f"set-{first // SET_SIZE}".encode()
        uid = str(uuid.uuid4()).encode()
        owner_uid = meta.uid(owner).encode()
        replica_set = orjson.loads(orjson.dumps(owner).replace(b"model", name).replace(owner_uid, uid))
        pod_json = orjson.dumps(pod).replace(b"model", name).replace(owner_uid, uid)
        replica_set["spec"]["replicas"] = min(SET_SIZE, count - first)
        yield replica_set
        token_volume = pod["spec"]["volumes"][0]["name"].encode()
        for number in range(first, min(first + SET_SIZE, count)):
            node = nodes[number % len(nodes)]
            copy = orjson.loads(pod_json.replace(token_volume, b"kube-api-access-%d" % number))
            address = str(ipaddress.ip_network(node["spec"]["podCIDR"])[2 + number // len(nodes)])
            host = node["status"]["addresses"][0]["address"]
            copy["metadata"].update(name=f"{name.decode()}-{number}", uid=str(uuid.uuid4()))
            copy["spec"]["nodeName"] = meta.name(node)
            copy["status"]["containerStatuses"][0]["containerID"] = f"hollow://{number:064x}"
            copy["status"].update(podIP=address, podIPs=[{"ip": address}], hostIP=host, hostIPs=[{"ip": host}])
            yield copy


async def write(cluster: Cluster, objects: Iterator[Object]) -> None:
    """Write objects into the store, a hundred in each transaction."""
    pki = cluster.home.pki
    port = Spec.load(cluster.home).port("etcd-0/client")
    files = {"ca": "etcd/ca.crt", "cert": "apiserver-etcd-client.crt", "key": "apiserver-etcd-client.key"}
    async with EtcdClient([f"https://127.0.0.1:{port}"], **{k: str(pki / v) for k, v in files.items()}) as store:
        puts = []
        for obj in objects:
            del obj["metadata"]["resourceVersion"]
            value = orjson.dumps({"kind": obj["kind"], "apiVersion": obj["apiVersion"], "metadata": {}} | obj)
            puts.append(op_put(f"/registry/{obj['kind'].lower()}s/{meta.key(obj)}".encode(), value))
            if len(puts) == 100:
                await store.txn([], puts, [])
                puts = []
        await store.txn([], puts, [])


def fill(cluster: Cluster, count: int) -> None:
    """Give the cluster ``count`` more running pods. The API server's clients are stopped meanwhile, then restarted."""
    cluster.apply(MODEL)
    owner = cluster.wait_for("replicaset/model", lambda obj: obj["status"]["readyReplicas"], timeout=300)
    pod = cluster.get(f"pod/{meta.name(cluster.list('pods')[0])}")
    nodes = [node for node in cluster.list("nodes") if meta.name(node).startswith("hollow")]
    clients = [pid for name, pid in pids(cluster).items() if name.startswith(("controllers", "scheduler", "hollow"))]
    try:
        for pid in clients:
            os.kill(pid, signal.SIGSTOP)
        asyncio.run(write(cluster, copies(owner, pod, nodes, count)))
    finally:
        for pid in clients:
            os.kill(pid, signal.SIGKILL)


class Steps:
    """Runs the measurements on a filled cluster and prints each."""

    def __init__(self, cluster: Cluster, client: Client) -> None:
        self._cluster = cluster
        self._client = client
        self._slowest = 0.0

    async def probe(self) -> None:
        """Renew a Lease until cancelled, and record the slowest call."""
        leases = self._client.resource("coordination.k8s.io/v1", "leases")
        await leases.create({"metadata": {"name": "probe"}}, "default")
        while True:
            began = time.monotonic()
            with contextlib.suppress(TransportError):
                await leases.patch("probe", {"spec": {"renewTime": meta.now_micro()}}, "default")
            self._slowest = max(self._slowest, time.monotonic() - began)
            await asyncio.sleep(0.1)

    @contextlib.asynccontextmanager
    async def step(self, label: str) -> AsyncIterator[None]:
        """Print the time that a block takes, the slowest probe meanwhile, and the CPU time of each busy process."""
        before = cpu_seconds(self._cluster)
        old_pids = pids(self._cluster)
        began = time.monotonic()
        self._slowest = 0.0
        yield
        new_pids = pids(self._cluster)
        used = cpu_seconds(self._cluster)
        for name in used:
            if old_pids.get(name) == new_pids[name]:  # a restarted process began at zero
                used[name] -= before[name]
        busy = ", ".join(f"{name} {seconds:.2f}" for name, seconds in used.items() if seconds >= 0.05)
        print(
            f"{label}: {time.monotonic() - began:.2f} s, slowest probe {self._slowest:.2f} s; CPU s: {busy}", flush=True
        )

    async def wait_until_quiet(self) -> None:
        """Wait until no pod changes, and the scheduler and controllers use less than a tenth of a core each."""
        pods = self._client.resource("v1", "pods", metadata_only=True)
        while True:
            before = cpu_seconds(self._cluster)
            version = (await pods.list(limit=1))["metadata"]["resourceVersion"]
            await asyncio.sleep(3)
            after = cpu_seconds(self._cluster)
            if all(after.get(name, 1e9) - before.get(name, 0) < 0.3 for name in ("scheduler", "controllers")):
                changes = [e async for e in pods.watch(resource_version=version, timeout_seconds=1, bookmarks=False)]
                if not changes:
                    return

    async def list_pods(self, **params: object) -> None:
        """List pods in pages of 500, as kubectl does."""
        token = ""
        while True:
            query = {**params, "limit": 500, "continue": token}
            page = await self._client.json("GET", "/api/v1/pods", params=query, headers=TABLE, timeout=120)
            if not (token := page["metadata"].get("continue")):
                return

    async def run(self) -> None:
        """Run all steps."""
        async with self.step("the scheduler, controllers and kubelets start"):
            await asyncio.sleep(5)
            await self.wait_until_quiet()
        for label, params in (
            ("list of one node", {"fieldSelector": "spec.nodeName=hollow-1"}),
            ("list of unscheduled pods", {"fieldSelector": "spec.nodeName="}),
            ("the same again", {"fieldSelector": "spec.nodeName="}),
            ("list by label", {"labelSelector": "app=set-0"}),
            ("the same again", {"labelSelector": "app=set-0"}),
            ("list of all pods", {}),
        ):
            async with self.step(label):
                await self.list_pods(**params)
        async with self.step("at rest"):
            await asyncio.sleep(REST_SECONDS)
        sizes = {name: memory(pid) >> 20 for name, pid in pids(self._cluster).items()}
        print(f"MiB (PSS): {sum(sizes.values())} in all; {', '.join(f'{n} {size}' for n, size in sizes.items())}")
        await self.restart()

    async def restart(self) -> None:
        """Kill the API server, and report what else restarted, relisted or stopped being ready."""
        before = pids(self._cluster)
        logs = {path: path.stat().st_size for path in self._cluster.home.path.glob("logs/*.log")}
        async with self.step("from kill -9 until the API server is ready"):
            os.kill(before.pop(API_SERVER), signal.SIGKILL)
            await asyncio.sleep(0.2)
            await self._client.wait_ready()
        async with self.step("afterwards"):
            await asyncio.sleep(REST_SECONDS)
        after = pids(self._cluster)
        nodes = (await self._client.resource("v1", "nodes").list())["items"]
        print(f"other restarts: {[name for name, pid in before.items() if after.get(name) != pid]}")
        print(f"relists: {sum(path.read_bytes()[size:].count(b'listing again') for path, size in logs.items())}")
        print(f"nodes not ready: {sum(not meta.condition_is_true(node, 'Ready') for node in nodes)}")


async def measure(cluster: Cluster) -> None:
    """Run the steps beside the probe."""
    async with Client(Config.from_kubeconfig(str(cluster.kubeconfig))) as client, asyncio.TaskGroup() as group:
        steps = Steps(cluster, client)
        probing = group.create_task(steps.probe())
        await steps.run()
        probing.cancel()


def main() -> None:
    """Start a temporary cluster, fill it and measure it."""
    parser = argparse.ArgumentParser(description="Measure a large cluster's lists and an API server restart.")
    parser.add_argument("--nodes", type=int, default=500)
    parser.add_argument("--pods", type=int, default=15_000)
    options = parser.parse_args()
    if not 0 <= options.pods <= 100 * options.nodes or options.nodes < 1:
        parser.error("want at least one node, and at most 100 pods for each")
    print(f"starting {options.nodes} hollow nodes and writing {options.pods} pods", flush=True)
    with Cluster(hollow_nodes=options.nodes) as cluster:
        fill(cluster, options.pods)
        asyncio.run(measure(cluster))


if __name__ == "__main__":
    main()
