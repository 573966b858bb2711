"""Waits until a Compose cluster, or one of its nodes, can run pods.

A resumed cluster's stored objects still say Ready, so the processes themselves are asked. Each check returns what is
missing, or an empty string.
"""

import argparse
import asyncio
import re
import time
from collections.abc import Awaitable, Callable
from functools import partial

from minik8s.apimachinery import meta
from minik8s.cluster.processes.heartbeats import Heartbeats
from minik8s.kubeclient import ApiError, Client, Config, TransportError
from minik8s.net import healthcheck
from minik8s.net.tls import unverified
from minik8s.util import wait
from minik8s.util.errors import error_text

_POLL_SECONDS = 0.3
_REPORT_SECONDS = 20.0
_TIMEOUT = 10.0
_UNREADY_TAINTS = ("node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable")


def run(options: argparse.Namespace) -> None:
    """Wait until a node can run pods, and then create the file that says so."""

    async def wait_for_node() -> None:
        async with Client(Config.load(options.kubeconfig), user_agent="mk8s-compose", timeout=_TIMEOUT) as client:
            await wait_for(options.node, partial(check_node, client, options.node))

    asyncio.run(wait_for_node())
    options.ready_file.touch()


async def wait_for(subject: str, check: Callable[[], Awaitable[str]]) -> None:
    """Poll a check until it passes. If that takes long, print what is missing."""
    reported_at = time.monotonic()
    async for _ in wait.AsyncAttempts(None, _POLL_SECONDS):
        try:
            problem = await check()
        except (ApiError, TransportError) as error:
            # A failing /readyz lists its passing checks too.
            problem = re.sub(r"(?m)^\[\+\].*\n", "", error_text(error)).partition("\n")[0] or repr(error)
        if not problem:
            return
        if time.monotonic() - reported_at > _REPORT_SECONDS:
            reported_at = time.monotonic()
            print(f"waiting for {subject}: {problem}", flush=True)


async def check_control_plane(client: Client, heartbeats: Heartbeats) -> str:
    """Check that the default ServiceAccount exists, and that both leaders have renewed their Leases."""
    await client.resource("v1", "serviceaccounts").get("default", "default")
    for name in ("kube-controller-manager", "kube-scheduler"):
        lease = await client.resource("coordination.k8s.io/v1", "leases").get(name, "kube-system")
        if not lease["spec"].get("holderIdentity") or not heartbeats.is_new(lease):
            return f"{name} has no leader"
    return ""


async def check_node(client: Client, name: str) -> str:
    """Check that pods can be scheduled to a node, and that its kubelet and its proxy are ready."""
    node = await client.resource("v1", "nodes").get(name)
    is_tainted = any(taint["key"] in _UNREADY_TAINTS for taint in node["spec"].get("taints") or ())
    if is_tainted or not meta.condition_is_true(node, "Ready") or not node["spec"].get("podCIDR"):
        return f"it is not Ready; see `docker compose logs {name}`"
    for url in (f"http://{name}:10256/readyz", f"https://{name}:10250/readyz"):
        if (summary := (await healthcheck.check(url, unverified.context(), _TIMEOUT)).summary) != healthcheck.OK:
            return f"{url}: {summary}"
    return ""
