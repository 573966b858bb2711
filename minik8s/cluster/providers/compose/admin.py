"""The ``admin`` service, which is the first to start and the last to stop.

It writes the kubeconfigs, runs the route controller, and reports when pods can run.
"""

import argparse
import asyncio
import contextlib
import os
import signal
import socket
import time
from functools import partial
from pathlib import Path
from typing import NoReturn

from minik8s.cluster.host.networking import overlaps
from minik8s.cluster.processes.heartbeats import Heartbeats
from minik8s.cluster.providers import registryhosting
from minik8s.cluster.providers.compose import containers, hostcopies, readiness, reaper, renewal, shutdown, staleimage
from minik8s.cluster.providers.compose.kubeconfig import write_kubeconfig, write_own_kubeconfig
from minik8s.cluster.providers.compose.network import RouteController, keep_half_closed
from minik8s.componentbase import logs, process
from minik8s.kubeclient import Client, Config, Informer
from minik8s.kubeclient.informer import without_managed_fields
from minik8s.util import retry

_WORKING_DIRECTORY = "com.docker.compose.project.working_dir"
_RENEWAL_POLL_SECONDS = 5.0
_RENEWAL_RETRY_SECONDS = 300.0
_NEXT_STEPS = """
The cluster is up, {nodes} Ready. Next, in another terminal:
  docker compose exec admin mk8s apply -f examples/01-hello.yaml
  curl --retry 10 --retry-all-errors http://127.0.0.1:30080/
  docker compose exec admin mk8s dashboard
For kubectl: {use}
To remove everything: docker compose down --volumes
"""


def run(options: argparse.Namespace) -> int:
    logs.setup(0)
    content = options.kubeconfig.read_bytes()
    exported = options.beside / "kubeconfig"
    signal.signal(signal.SIGTERM, _exit_on_signal)
    signal.signal(signal.SIGINT, _exit_on_signal)
    write_own_kubeconfig(content, options.server)
    reaper.lock(options.pods, wait=True)
    if (options.pods / shutdown.INTERRUPTED).exists():
        shutdown.resume(options.pods / shutdown.INTERRUPTED)  # if this fails, the engine restarts us
    try:
        _start_reaper(options)
        usage_hint = "export KUBECONFIG=$PWD/kubeconfig"
        try:
            write_kubeconfig(content, exported)
        except OSError as error:
            print(f"no kubeconfig beside the Compose file: {error.strerror or error}", flush=True)
            usage_hint = f"docker compose exec -T admin cat {options.kubeconfig} > FILE && export KUBECONFIG=FILE"
        message = _NEXT_STEPS.format(nodes=options.nodes.replace(",", ", "), use=usage_hint)
        if options.cluster_cidr:
            message += "".join(f"Note: {problem}.\n" for problem in overlaps.from_admin(str(options.cluster_cidr)))
        message += _other_clone_note(options.pods / "project-directory")
        with contextlib.ExitStack() as stack:
            if subnet := os.environ.get("CONTAINER_CIDR"):
                message += keep_half_closed(stack, subnet)
            return process.run(_serve(options, content, message))
    finally:
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
        shutdown.clean_up(options.pods, exported, options.kubeconfig.read_bytes())
        try:
            reaper.dismiss()
        except OSError as error:
            print(f"containers of this cluster may be left: {error}", flush=True)


def _start_reaper(options: argparse.Namespace) -> None:
    try:
        reaper.start(options)
    except OSError as error:
        print(f"Warning: pods will outlive a killed cluster, until you start it and stop it again: {error}", flush=True)


def _exit_on_signal(*_: object) -> NoReturn:
    raise SystemExit(0)


async def _follow_renewals(options: argparse.Namespace, written: bytes) -> None:
    """Rewrite the kubeconfigs whenever the service ``pki`` has renewed the certificate. Runs until cancelled."""

    async def follow() -> None:
        nonlocal written
        if (content := options.kubeconfig.read_bytes()) != written:
            written = content
            write_own_kubeconfig(content, options.server)
            write_kubeconfig(content, options.beside / "kubeconfig")
        if hostcopies.is_outdated(options.beside, options.kubeconfig):
            await asyncio.to_thread(hostcopies.renew, options.beside, options.kubeconfig)

    def report(error: Exception) -> None:
        print(f"a kubeconfig on the host is not renewed: {error}", flush=True)

    errors = (OSError, ValueError)
    await retry.forever(follow, errors, report, _RENEWAL_POLL_SECONDS, delay=_RENEWAL_RETRY_SECONDS, wait_first=True)


def _other_clone_note(record: Path) -> str:
    """Record the project's directory, and return a note if this cluster was last started from another."""
    with containers.engine() as api:
        directory = api.inspect_container(socket.gethostname())["Config"]["Labels"].get(_WORKING_DIRECTORY, "")
    previous = record.read_text() if record.exists() else directory
    record.write_text(directory)
    if previous == directory:
        return ""
    return (
        f"Note: this is the cluster that was started from {previous}, whose project has the same name.\n"
        "For a cluster of its own, see 'Two clusters' in docs/user/compose.md.\n"
    )


async def _serve(options: argparse.Namespace, content: bytes, message: str) -> None:
    heartbeats = Heartbeats(time.time())
    config = Config.load(str(options.kubeconfig))._replace(server=options.server)
    async with Client(config, user_agent="mk8s-compose", timeout=10.0) as client:
        nodes = Informer(client.resource("v1", "nodes"), transform=without_managed_fields)
        routes = RouteController(nodes, options.cluster_cidr) if options.cluster_cidr else None
        api_ready = asyncio.Event()

        async def check_api_server() -> str:
            await client.request("GET", "/readyz")
            api_ready.set()
            return ""

        async def watch_nodes() -> None:
            await api_ready.wait()
            await nodes.run()

        async def check_network() -> str:
            await _add_ingress_class(client, options.pods / "ingress-class.done")  # stored by <= 0.1.0
            port = os.environ.get("REGISTRY_PORT")
            await registryhosting.announce(client, f"localhost:{port}" if port else "")
            await nodes.wait_synced()
            return "" if routes is None or routes.is_synced else "the routes to the pods are missing"

        async def report() -> None:
            await readiness.wait_for("the API server", check_api_server)
            await readiness.wait_for("the control plane", partial(readiness.check_control_plane, client, heartbeats))
            for name in options.nodes.split(","):
                await readiness.wait_for(name, partial(readiness.check_node, client, name))
            await readiness.wait_for("the network", check_network)
            print(message, flush=True)
            if options.ready_file:
                options.ready_file.touch()
            if notice := os.environ.get("MK8S_NOTICE_FILE"):
                await staleimage.watch(options.beside, Path(notice))
            await asyncio.Event().wait()

        loops = [
            report(),
            watch_nodes(),
            renewal.run(options.pods / "ca-before-renewal"),
            _follow_renewals(options, content),
        ]
        if routes:
            loops.append(routes.run())
        await process.first_failure(*loops)


async def _add_ingress_class(client: Client, marker: Path) -> None:
    """Create the default IngressClass in a cluster that predates Compose's ingress controller and has no class.

    The API server creates it only in a new cluster. The file ``marker`` records this, so a deleted class stays deleted.
    """
    if marker.exists():
        return
    classes = client.resource("networking.k8s.io/v1", "ingressclasses")
    if not (await classes.list())["items"]:
        metadata = {"name": "standard", "annotations": {"ingressclass.kubernetes.io/is-default-class": "true"}}
        head = {"apiVersion": "networking.k8s.io/v1", "kind": "IngressClass", "metadata": metadata}
        await classes.create({**head, "spec": {"controller": "minik8s.io/ingress"}})
        print(
            "Ingresses are served now. For an older one without a class, set spec.ingressClassName: standard",
            flush=True,
        )
    marker.touch()
