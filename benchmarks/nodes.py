"""Measures pod start-up, volumes, Services, DNS and network throughput on a two-node cluster.

    python -m benchmarks.nodes [pods] [crowd] [claims] [services] [dns] [link]      # all of them, unless some are named
    python -m benchmarks.nodes --runtime containerd pods
    python -m benchmarks.nodes --proxy-mode nftables services

Needs root, dnsperf for ``dns`` and iperf3 for ``link``. Memory is the proportional set size.
"""

import argparse
import asyncio
import contextlib
import ipaddress
import json
import os
import re
import signal
import statistics
import subprocess
import tempfile
import time
from collections.abc import Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from minik8s.cluster.processes import pidfile
from minik8s.componentbase.linux import netns
from minik8s.kubeclient import Client, Config
from minik8s.testing import Cluster

NODE = "node-1"
OTHER = "node-2"
DNS = "10.96.0.10"


def pod(name: str, *command: str, node: str = NODE, claim: str = "") -> dict[str, Any]:
    container: dict[str, Any] = {"name": "c", "image": "mk8s.local/host", "command": command or ("sleep", "infinity")}
    spec: dict[str, Any] = {"nodeSelector": {"kubernetes.io/hostname": node}, "terminationGracePeriodSeconds": 0}
    if claim:
        container["volumeMounts"] = [{"name": "v", "mountPath": "/v"}]
        spec["volumes"] = [{"name": "v", "persistentVolumeClaim": {"claimName": claim}}]
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec | {"containers": [container]}}


async def running(client: Client, made: dict[str, Any]) -> float:
    """Create a pod and return the seconds until the API server reports it Running."""
    pods = client.resource("v1", "pods")
    began = time.monotonic()
    version = (await pods.create(made, "default"))["metadata"]["resourceVersion"]
    only = f"metadata.name={made['metadata']['name']}"
    async for event in pods.watch("default", resource_version=version, field_selector=only):
        status = event.object.get("status", {})
        assert status.get("phase") != "Failed", f"{only}: {status.get('reason')}: {status.get('message')}"
        if status.get("phase") == "Running":
            return time.monotonic() - began
    raise AssertionError("the watch has ended")


def tell(what: str, taken: list[float]) -> None:
    worst = sorted(taken)[int(len(taken) * 0.99)]
    print(f"{what:42}{statistics.median(taken) * 1000:8.0f} ms   p99 {worst * 1000:.0f} ms, {len(taken)} times")


async def pods(cluster: Cluster, client: Client) -> None:
    """Measure the start-up latency of pods created one at a time."""
    tell("pod: create to Running", [await running(client, pod(f"one-{number}")) for number in range(50)])
    await client.resource("v1", "pods").delete_collection("default")


async def claims(cluster: Cluster, client: Client) -> None:
    """Measure the start-up latency of pods whose volume must first be provisioned."""
    taken = []
    for number in range(10):
        claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}
        made = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": f"c{number}"}, "spec": claim}
        await client.resource("v1", "persistentvolumeclaims").create(made, "default")
        taken.append(await running(client, pod(f"with-{number}", claim=f"c{number}")))
    tell("claim and its pod: create to Running", taken)
    await client.resource("v1", "pods").delete_collection("default")
    await client.resource("v1", "persistentvolumeclaims").delete_collection("default")


async def crowd(cluster: Cluster, client: Client) -> None:
    """Measure starting 100 pods at once, and the kubelet's idle cost with them."""
    began = time.monotonic()
    await asyncio.gather(*(running(client, pod(f"many-{number}")) for number in range(100)))
    print(f"{'100 pods: create to Running':42}{time.monotonic() - began:8.1f} s")
    record = pidfile.load(cluster.home.run / f"kubelet-{NODE}.pid")
    assert record
    await asyncio.sleep(10)
    before = _cpu(record.pid)
    await asyncio.sleep(20)
    memory = int(re.findall(r"^Pss:\s+(\d+)", Path(f"/proc/{record.pid}/smaps_rollup").read_text(), re.MULTILINE)[0])
    print(f"{'kubelet with 100 pods':42}{memory / 1000:8.0f} MB  {(_cpu(record.pid) - before) / 20:.1%} of a core")
    await client.resource("v1", "pods").delete_collection("default")


def _cpu(pid: int) -> float:
    """Return a process's CPU seconds."""
    user, system = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:13]
    return (int(user) + int(system)) / 100


async def services(cluster: Cluster, client: Client) -> None:
    """Measure how fast an endpoint change takes effect among 1,000 Services of ten endpoints each."""
    plural = client.resource("v1", "services")
    slices = client.resource("discovery.k8s.io/v1", "endpointslices")
    # Addresses in a node's own range, so that early connections stay inside the cluster.
    network = ipaddress.ip_network((await client.resource("v1", "nodes").get(OTHER))["spec"]["podCIDR"])
    unused = [str(network[-back]) for back in range(2, 12)]

    async def make(number: int) -> str:
        name = f"s{number}"
        made = await plural.create({"metadata": {"name": name}, "spec": {"ports": [{"port": 80}]}}, "default")
        await slices.create(endpoints(name, unused), "default")
        return str(made["spec"]["clusterIP"])

    def endpoints(name: str, addresses: list[str]) -> dict[str, Any]:
        meta = {"name": name, "labels": {"kubernetes.io/service-name": name}}
        return {
            "metadata": meta,
            "addressType": "IPv4",
            "ports": [{"port": 10250, "protocol": "TCP"}],
            "endpoints": [{"addresses": [ip], "conditions": {"ready": True}} for ip in addresses],
        }

    ips = [await make(number) for number in range(1000)]
    taken = []
    kubelet = _address(cluster, OTHER)
    for number in range(5):
        await asyncio.sleep(2)
        began = time.monotonic()
        changed = endpoints(f"s{number}", [kubelet])
        changed["metadata"]["namespace"] = "default"
        await slices.update(changed)
        with ThreadPoolExecutor(1) as own:  # a thread of the loop's own pool would stay in the node's network namespace
            await asyncio.wrap_future(own.submit(_reached, cluster, ips[number]))
        taken.append(time.monotonic() - began)
    tell("Service of 1,000: changed to reached", taken)
    print(f"{'proxy that starts: 1,000 Services written':42}{await asyncio.to_thread(_written, cluster):8.1f} s")
    for resource in (plural, slices):
        await asyncio.gather(*(resource.delete(f"s{number}", "default") for number in range(1000)))


def _written(cluster: Cluster) -> float:
    """Restart the node's proxy and return the seconds that its first rule sync took."""
    record = pidfile.load(cluster.home.run / f"proxy-{NODE}.pid")
    assert record
    os.kill(record.pid, signal.SIGTERM)
    while True:
        time.sleep(1)
        with contextlib.suppress(subprocess.CalledProcessError):  # the server is not listening yet
            said = _inside(cluster, NODE, "curl", "--silent", "http://127.0.0.1:10249/metrics")
            count, total = (
                float(
                    re.findall(rf"^kubeproxy_sync_full_proxy_rules_duration_seconds_{name} (.*)", said, re.MULTILINE)[0]
                )
                for name in ("count", "sum")
            )
            if count:
                return total / count


def _reached(cluster: Cluster, ip: str) -> None:
    import socket

    netns.enter(f"/run/netns/{_namespace(cluster, NODE)}")  # this thread ends with the measurement
    while True:
        try:
            socket.create_connection((ip, 80), timeout=0.05).close()
            return
        except OSError:
            time.sleep(0.005)


def _namespace(cluster: Cluster, node: str) -> str:
    assert cluster.own
    return cluster.own.spec.namespace(node)


def _address(cluster: Cluster, node: str) -> str:
    assert cluster.own
    return cluster.own.spec.node_address(node)


def _inside(cluster: Cluster, node: str, *command: str) -> str:
    entered = ["ip", "netns", "exec", _namespace(cluster, node), *command]
    return subprocess.run(entered, capture_output=True, text=True, check=True).stdout


async def dns(cluster: Cluster, client: Client) -> None:
    """Measure DNS at one client's maximum query rate, and then at half of it."""
    with tempfile.NamedTemporaryFile("w") as names:
        names.write("kubernetes.default.svc.cluster.local A\nkube-dns.kube-system.svc.cluster.local A\n")
        names.flush()
        limit: list[str] = []
        for what in ("as many as it can", "half of that"):
            ask = ["dnsperf", "-s", DNS, "-d", names.name, "-l", "5", "-c", "4", *limit]
            said = await asyncio.to_thread(_inside, cluster, NODE, *ask)
            rate = float(re.findall(r"Queries per second:\s+([\d.]+)", said)[0])
            latency = re.findall(r"Average Latency \(s\):\s+(.*)", said)[0]
            print(f"{f'DNS, {what}':42}{rate:8.0f} a second; latency {latency} s")
            limit = ["-Q", str(int(rate / 2))]


async def link(cluster: Cluster, client: Client) -> None:
    """Measure throughput between pods on two nodes, and between the nodes themselves."""
    await running(client, pod("server", "iperf3", "--server", node=OTHER))
    await running(client, pod("client"))
    there = (await client.resource("v1", "pods").get("server", "default"))["status"]["podIP"]
    between, bare = await asyncio.to_thread(_rates, cluster, there)
    print(f"{'pod to pod across nodes':42}{between:8.1f} Gbit/s, {between / bare:.2f} of the bare link")
    await client.resource("v1", "pods").delete_collection("default")


def _rates(cluster: Cluster, there: str) -> tuple[float, float]:
    """Return the Gbit/s to a pod on the other node, and to that node."""
    say = ("--json", "--time", "5")
    between = cluster.kubectl("exec", "client", "--", "iperf3", "--client", there, *say)
    port = ("--port", "5999")
    server = ["ip", "netns", "exec", _namespace(cluster, OTHER), "iperf3", "--server", "--one-off", *port]
    with subprocess.Popen(server, stdout=subprocess.DEVNULL):
        time.sleep(1)
        bare = _inside(cluster, NODE, "iperf3", "--client", _address(cluster, OTHER), *port, *say)
    first, second = (json.loads(said)["end"]["sum_received"]["bits_per_second"] / 1e9 for said in (between, bare))
    return first, second


ALL: dict[str, Callable[[Cluster, Client], Awaitable[None]]] = {
    "pods": pods, "crowd": crowd, "claims": claims, "services": services, "dns": dns, "link": link,
}  # fmt: skip


async def measure(cluster: Cluster, names: list[str]) -> None:
    async with Client(Config.load(str(cluster.kubeconfig))) as client:
        for name in names or ALL:
            await ALL[name](cluster, client)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("what", nargs="*", choices=[*ALL, []], help="what to measure (default: everything)")
    parser.add_argument("--runtime", default="native")
    parser.add_argument("--proxy-mode", default="iptables")
    options = parser.parse_args()
    with tempfile.NamedTemporaryFile("w") as config:
        config.write(f"networking: {{kubeProxyMode: {options.proxy_mode}}}\n")
        config.flush()
        with Cluster(nodes=2, runtime=options.runtime, config=config.name) as cluster:
            asyncio.run(measure(cluster, options.what))


if __name__ == "__main__":
    main()
