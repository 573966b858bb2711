"""Waits until the manifests of ``mk8s up -f`` are running, and prints the URLs of their Services and Ingresses."""

import asyncio
from ipaddress import ip_address
from typing import TYPE_CHECKING, Any

from minik8s.api import standinports
from minik8s.cli.local import workloads
from minik8s.cli.local.portprobe import Outcome, wait_for_port
from minik8s.cli.resource.manifests import read
from minik8s.cluster.deadline import Deadline
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.ownership import stranger_at
from minik8s.cluster.state.variants import Compose
from minik8s.kubeclient import Client, Config
from minik8s.util import wait

if TYPE_CHECKING:
    from minik8s.cluster.operations.lifecycle.up import Result

#: An address may never be assigned: the responsible controller may not be installed.
_ADDRESS_TIMEOUT = 20.0


def wait_and_show(files: list[str], result: Result, progress: Progress, timeout: float | None) -> int:
    """Wait for the applied workloads and print their URLs. Return 1, after printing the reason, if one fails to start.

    Without ``timeout``, wait for as long as there is progress.
    """
    return asyncio.run(_wait_and_show(files, result, progress, Deadline(timeout)))


def _workloads(manifests: list[dict[str, Any]], *, has_nodes: bool) -> list[workloads.Workload]:
    awaited = []
    for manifest in manifests:
        meta = manifest.get("metadata") or {}
        api_version = manifest["apiVersion"]
        kind = manifest["kind"]
        if (api_version, kind) in workloads.KINDS and meta.get("name") and (has_nodes or kind == "Deployment"):
            awaited.append(workloads.Workload(api_version, kind, meta.get("namespace") or "default", meta["name"]))
    return awaited


async def _wait_and_show(files: list[str], result: Result, progress: Progress, deadline: Deadline) -> int:
    manifests = read(files)
    async with Client(Config.load(str(result.home.own_kubeconfig)), user_agent="mk8s-up") as client:
        wanted = _workloads(manifests, has_nodes=bool(result.spec.node_names))
        if not await workloads.wait(client, wanted, progress, deadline):
            return 1
        for manifest in manifests:
            meta = manifest.get("metadata") or {}
            name = meta.get("name", "")
            namespace = meta.get("namespace") or "default"
            if manifest.get("kind") == "Service":
                await _show_service(client, result, name, namespace, progress, deadline)
            elif manifest.get("kind") == "Ingress":
                await _show_ingress(client, result, name, namespace, progress, deadline)
    return 0


def _url(address: str, port: int) -> str:
    return f"http://{address}/" if port == 80 else f"http://{address}:{port}/"


async def _show_service(
    client: Client, result: Result, name: str, namespace: str, progress: Progress, deadline: Deadline
) -> None:
    """Wait until a Service that is reachable from this machine answers, and print where."""
    async with progress.spinning(f"waiting for service {name} to answer"):
        address, port = await _service_address(client, result, name, namespace, deadline)
        if not address:
            return
        outcome, stranger = await _await_answer(result, address, port, deadline)
    if stranger:
        progress.note(f"service {name} cannot be reached from this machine: {stranger}")
    elif outcome is Outcome.REPLIED:
        progress.done(f"service {name} answers at {_url(address, port)}")
    elif outcome is Outcome.REFUSED:
        progress.note(f"service {name} does not answer yet on port {port}: see mk8s get pods")
    else:
        progress.done(f"service {name} accepts connections at {address}:{port}, and sends no reply to HTTP")


async def _await_answer(result: Result, address: str, port: int, deadline: Deadline) -> tuple[Outcome, str]:
    """Wait for a server at an address. Return the outcome and, if the server is not the cluster's, the reason."""
    is_routed = not isinstance(result.spec.layout, Compose) and not ip_address(address).is_loopback
    if is_routed and (stranger := stranger_at(result.spec, result.home, address, port)):
        return Outcome.REFUSED, stranger  # a request would go to another machine
    outcome = await wait_for_port(address, port, deadline)
    return outcome, stranger_at(result.spec, result.home, address, port)


async def _service_address(
    client: Client, result: Result, name: str, namespace: str, deadline: Deadline
) -> tuple[str, int]:
    """Return the address and port of a Service's load balancer or NodePort; an empty address if it has neither."""
    service = await client.resource("v1", "services").get(name, namespace)
    spec = service["spec"]
    ports = [entry for entry in spec.get("ports") or [] if entry.get("nodePort") and entry.get("protocol") == "TCP"]
    if not ports or not result.spec.node_names:
        return "", 0
    address = result.spec.reached_at(result.spec.node_names[0])
    port = ports[0]["nodePort"]
    if spec["type"] == "LoadBalancer" and not spec.get("loadBalancerClass"):
        entry = await _load_balancer_ingress(client, "v1", "services", name, namespace, deadline)
        if entry:
            address = entry["ip"]
            stand_ins = standinports.of(await client.resource("v1", "services").get(name, namespace))
            port = stand_ins.get(ports[0]["port"], ports[0]["port"])
    return address, port


async def _show_ingress(
    client: Client, result: Result, name: str, namespace: str, progress: Progress, deadline: Deadline
) -> None:
    """Wait until an Ingress's controller answers, and print the curl command that reaches it."""
    async with progress.spinning(f"waiting for ingress {name} to answer"):
        ingress = await client.resource("networking.k8s.io/v1", "ingresses").get(name, namespace)
        entry = await _load_balancer_ingress(client, "networking.k8s.io/v1", "ingresses", name, namespace, deadline)
        port = (entry.get("ports") or [{"port": 80}])[0]["port"]
        if entry:
            outcome, stranger = await _await_answer(result, entry["ip"], port, Deadline(_ADDRESS_TIMEOUT))
    if not entry:
        progress.note(f"ingress {name} has no address: see mk8s describe ingress {name}")
        return
    if stranger or outcome is Outcome.REFUSED:
        reason = stranger or f"nothing answers on port {port} of its address"
        progress.note(f"ingress {name} cannot be reached from this machine: {reason}")
        return
    url = _url(entry["ip"], port)
    hosts = [rule["host"].replace("*", "www") for rule in ingress["spec"].get("rules") or () if rule.get("host")]
    progress.done(f"ingress {name} answers: curl {url}" + (f" -H 'Host: {hosts[0]}'" if hosts else ""))


async def _load_balancer_ingress(
    client: Client, api_version: str, plural: str, name: str, namespace: str, deadline: Deadline
) -> dict[str, Any]:
    """Wait for an entry of ``status.loadBalancer.ingress`` that has an IP address. Return an empty dict on timeout."""
    async for _ in wait.AsyncAttempts(_ADDRESS_TIMEOUT):
        obj = await client.resource(api_version, plural).get(name, namespace)
        entries = ((obj.get("status") or {}).get("loadBalancer") or {}).get("ingress") or ()
        entry = next((entry for entry in entries if entry.get("ip")), None)
        if entry or deadline.expired:
            return entry or {}
    return {}
