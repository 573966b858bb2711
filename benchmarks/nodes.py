"""Measures volumes, Services, DNS and network throughput on a two-node cluster.

    python -m benchmarks.nodes [claims] [services] [dns] [link]      # all of them, unless some are named
    python -m benchmarks.nodes --runtime containerd claims
    python -m benchmarks.nodes --proxy-mode nftables services
    python -m benchmarks.nodes --proxy-mode ipvs --kube-proxy PATH services    # upstream's, on the measured node

Needs root, dnsperf for ``dns`` and iperf3 for ``link``. :mod:`benchmarks.pods` measures the start and the cost of pods.
"""

import argparse
import asyncio
import contextlib
import ipaddress
import json
import os
import re
import signal
import socket
import statistics
import subprocess
import tempfile
import time
from collections.abc import Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any

from minik8s.api.proxymodes import KERNEL_MODES
from minik8s.cluster.state import pidfile
from minik8s.cluster.state.spec import Spec
from minik8s.kubeclient import Client, Config
from minik8s.testing import Cluster
from minik8s.util.linux import netns

NODE = "node-1"
OTHER = "node-2"
DNS = "10.96.0.10"
_SYNC_METRIC = "kubeproxy_sync_proxy_rules_duration_seconds"
_CHANGES = 11
#: Longer than any proxy waits between two syncs.
_PAUSE_SECONDS = 2
#: Connections that are opened at once, so that some of them get the one endpoint in ten that accepts.
_CALLS = 40


def pod(name: str, *command: str, node: str = NODE, claim: str = "") -> dict[str, Any]:
    container: dict[str, Any] = {"name": "c", "image": "mk8s.local/host", "command": command or ("sleep", "infinity")}
    spec: dict[str, Any] = {"nodeSelector": {"kubernetes.io/hostname": node}, "terminationGracePeriodSeconds": 0}
    if claim:
        container["volumeMounts"] = [{"name": "v", "mountPath": "/v"}]
        spec["volumes"] = [{"name": "v", "persistentVolumeClaim": {"claimName": claim}}]
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec | {"containers": [container]}}


async def time_to_running(client: Client, manifest: dict[str, Any]) -> float:
    """Create a pod and return the seconds until the API server reports it Running."""
    pods = client.resource("v1", "pods")
    began = time.monotonic()
    version = (await pods.create(manifest, "default"))["metadata"]["resourceVersion"]
    selector = f"metadata.name={manifest['metadata']['name']}"
    async for event in pods.watch("default", resource_version=version, field_selector=selector):
        status = event.object.get("status", {})
        assert status.get("phase") != "Failed", f"{selector}: {status.get('reason')}: {status.get('message')}"
        if status.get("phase") == "Running":
            return time.monotonic() - began
    raise AssertionError("the watch has ended")


def report(label: str, durations: list[float]) -> None:
    p99 = sorted(durations)[int(len(durations) * 0.99)]
    print(f"{label:42}{statistics.median(durations) * 1000:8.0f} ms   p99 {p99 * 1000:.0f} ms, {len(durations)} times")


async def claims(cluster: Cluster, client: Client) -> None:
    """Measure the start-up latency of pods whose volume must first be provisioned."""
    durations = []
    for number in range(10):
        claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}
        manifest = {
            "apiVersion": "v1",
            "kind": "PersistentVolumeClaim",
            "metadata": {"name": f"c{number}"},
            "spec": claim,
        }
        await client.resource("v1", "persistentvolumeclaims").create(manifest, "default")
        durations.append(await time_to_running(client, pod(f"with-{number}", claim=f"c{number}")))
    report("claim and its pod: create to Running", durations)
    await client.resource("v1", "pods").delete_collection("default")
    await client.resource("v1", "persistentvolumeclaims").delete_collection("default")


async def services(cluster: Cluster, client: Client, count: int = 1000) -> None:
    """Measure how fast one changed endpoint takes effect among ``count`` Services of ten endpoints each.

    Only the new endpoint accepts connections. The time runs from the EndpointSlice's update to the first of them.
    """
    service_api = client.resource("v1", "services")
    slices = client.resource("discovery.k8s.io/v1", "endpointslices")
    # Addresses in a node's own range, so that early connections stay inside the cluster.
    network = ipaddress.ip_network((await client.resource("v1", "nodes").get(OTHER))["spec"]["podCIDR"])
    unused = [str(network[-back]) for back in range(2, 12)]

    async def create_service(number: int) -> str:
        name = f"s{number}"
        created = await service_api.create({"metadata": {"name": name}, "spec": {"ports": [{"port": 80}]}}, "default")
        await slices.create(endpoints(name, unused), "default")
        return str(created["spec"]["clusterIP"])

    def endpoints(name: str, addresses: list[str]) -> dict[str, Any]:
        meta = {"name": name, "labels": {"kubernetes.io/service-name": name}}
        return {
            "metadata": meta,
            "addressType": "IPv4",
            "ports": [{"port": 10250, "protocol": "TCP"}],
            "endpoints": [{"addresses": [ip], "conditions": {"ready": True}} for ip in addresses],
        }

    async def time_to_reach(number: int) -> float:
        changed = endpoints(f"s{number}", [_address(cluster, OTHER), *unused[1:]])  # the other node's kubelet
        changed["metadata"]["namespace"] = "default"
        began = time.monotonic()
        await slices.update(changed)
        # A thread of the loop's own pool would stay in the node's network namespace.
        with ThreadPoolExecutor(1) as executor:
            await asyncio.wrap_future(executor.submit(_wait_until_reachable, cluster, ips[number]))
        return time.monotonic() - began

    ips = [await create_service(number) for number in range(count)]
    await time_to_reach(count - 1)  # until the proxy has caught up
    durations = []
    for number in range(min(_CHANGES, count - 1)):
        await asyncio.sleep(_PAUSE_SECONDS)
        durations.append(await time_to_reach(number))
    report(f"Service of {count:,}: changed to reached", durations)
    first_sync = await asyncio.to_thread(_first_sync_seconds, cluster)
    print(f"{f'proxy that starts: {count:,} Services written':42}{first_sync:8.2f} s")
    for resource in (service_api, slices):
        await asyncio.gather(*(resource.delete(f"s{number}", "default") for number in range(count)))


def _first_sync_seconds(cluster: Cluster) -> float:
    """Restart the node's proxy and return the seconds that its first rule sync took."""
    record = pidfile.load(cluster.home.run / f"proxy-{NODE}.pid")
    assert record
    os.kill(record.pid, signal.SIGTERM)
    while True:
        time.sleep(1)
        with contextlib.suppress(subprocess.CalledProcessError):  # the server is not listening yet
            output = _run_on_node(cluster, NODE, "curl", "--silent", "http://127.0.0.1:10249/metrics")
            if count := _metric(output, f"{_SYNC_METRIC}_count"):
                return _metric(output, f"{_SYNC_METRIC}_sum") / count


def _metric(text: str, name: str) -> float:
    """Return a metric's value, or 0 if it is absent. Upstream has a series for each IP family."""
    return sum(map(float, re.findall(rf'^{name}(?:{{ip_family="IPv4"}})? (.*)', text, re.MULTILINE)))


def _wait_until_reachable(cluster: Cluster, ip: str) -> None:
    netns.enter(f"/run/netns/{_namespace(cluster, NODE)}")  # this thread ends with the measurement
    while True:
        with contextlib.ExitStack() as stack:
            callers = [stack.enter_context(socket.socket()) for _ in range(_CALLS)]
            for caller in callers:
                caller.setblocking(False)
                caller.connect_ex((ip, 80))
            time.sleep(0.005)
            for caller in callers:
                with contextlib.suppress(OSError):  # it is not connected
                    caller.getpeername()
                    return


def _namespace(cluster: Cluster, node: str) -> str:
    assert cluster.own
    return Spec.load(cluster.home).namespace(node)


def _address(cluster: Cluster, node: str) -> str:
    assert cluster.own
    return Spec.load(cluster.home).node_address(node)


def _run_on_node(cluster: Cluster, node: str, *command: str) -> str:
    in_namespace = ["ip", "netns", "exec", _namespace(cluster, node), *command]
    return subprocess.run(in_namespace, capture_output=True, text=True, check=True).stdout


async def dns(cluster: Cluster, client: Client) -> None:
    """Measure DNS at one client's maximum query rate, and then at half of it."""
    with tempfile.NamedTemporaryFile("w") as names:
        names.write("kubernetes.default.svc.cluster.local A\nkube-dns.kube-system.svc.cluster.local A\n")
        names.flush()
        limit: list[str] = []
        for label in ("as many as it can", "half of that"):
            dnsperf = ["dnsperf", "-s", DNS, "-d", names.name, "-l", "5", "-c", "4", *limit]
            output = await asyncio.to_thread(_run_on_node, cluster, NODE, *dnsperf)
            rate = float(re.findall(r"Queries per second:\s+([\d.]+)", output)[0])
            latency = re.findall(r"Average Latency \(s\):\s+(.*)", output)[0]
            print(f"{f'DNS, {label}':42}{rate:8.0f} a second; latency {latency} s")
            limit = ["-Q", str(int(rate / 2))]


async def link(cluster: Cluster, client: Client) -> None:
    """Measure throughput between pods on two nodes, and between the nodes themselves."""
    await time_to_running(client, pod("server", "iperf3", "--server", node=OTHER))
    await time_to_running(client, pod("client"))
    server_ip = (await client.resource("v1", "pods").get("server", "default"))["status"]["podIP"]
    pod_to_pod, node_to_node = await asyncio.to_thread(_rates, cluster, server_ip)
    print(f"{'pod to pod across nodes':42}{pod_to_pod:8.1f} Gbit/s, {pod_to_pod / node_to_node:.2f} of the bare link")
    await client.resource("v1", "pods").delete_collection("default")


def _rates(cluster: Cluster, server_ip: str) -> tuple[float, float]:
    """Return the Gbit/s to a pod on the other node, and to that node."""
    iperf_flags = ("--json", "--time", "5")
    pod_to_pod = cluster.kubectl("exec", "client", "--", "iperf3", "--client", server_ip, *iperf_flags)
    port = ("--port", "5999")
    server = ["ip", "netns", "exec", _namespace(cluster, OTHER), "iperf3", "--server", "--one-off", *port]
    with subprocess.Popen(server, stdout=subprocess.DEVNULL):
        time.sleep(1)
        node_to_node = _run_on_node(cluster, NODE, "iperf3", "--client", _address(cluster, OTHER), *port, *iperf_flags)
    return _gbits(pod_to_pod), _gbits(node_to_node)


def _gbits(iperf_output: str) -> float:
    return float(json.loads(iperf_output)["end"]["sum_received"]["bits_per_second"]) / 1e9


ALL: dict[str, Callable[[Cluster, Client], Awaitable[None]]] = {
    "claims": claims, "services": services, "dns": dns, "link": link,
}  # fmt: skip
#: The jobs of ``benchmarks.pods`` that these names now stand for.
_MOVED = {"pods": "batch", "crowd": "crowd"}


async def measure(cluster: Cluster, names: list[str], service_count: int) -> None:
    jobs = ALL | {"services": partial(services, count=service_count)}
    async with Client(Config.load(str(cluster.kubeconfig))) as client:
        for name in names or ALL:
            await jobs[name](cluster, client)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("what", nargs="*", choices=[*ALL, *_MOVED, []], help="what to measure (default: everything)")
    parser.add_argument("--runtime", default="native")
    parser.add_argument("--proxy-mode", default="iptables", choices=KERNEL_MODES)
    parser.add_argument("--kube-proxy", type=os.path.abspath, help="upstream's binary, to run on the measured node")
    parser.add_argument("--services", type=int, default=1000, help="how many there are (default: 1000)")
    options = parser.parse_args()
    if jobs := [_MOVED[name] for name in options.what if name in _MOVED]:
        side = "root" if options.runtime == "native" else options.runtime
        parser.error(f"pods are measured by: python -m benchmarks.pods {side} --real DIR --jobs {' '.join(jobs)}")
    with tempfile.NamedTemporaryFile("w") as config:
        measured = {"upstream": {"proxy": options.kube_proxy}} if options.kube_proxy else {}
        nodes = [measured, {}]
        json.dump({"networking": {"kubeProxyMode": options.proxy_mode}, "nodes": nodes}, config)
        config.flush()
        with Cluster(nodes=2, runtime=options.runtime, config=config.name) as cluster:
            asyncio.run(measure(cluster, options.what, options.services))


if __name__ == "__main__":
    main()
