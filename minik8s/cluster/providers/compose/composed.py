"""Helper commands for the cluster in ``docker-compose.yml``, which talk to the host's Docker engine.

    python -m minik8s.cluster.composed folder /pods        print the host path of the volume mounted at /pods
    python -m minik8s.cluster.composed node --pods=/pods --name=node-1 -- KUBELET_FLAG...
    python -m minik8s.cluster.composed admin --kubeconfig=/pki/kubeconfig --beside=/project --pods=/pods ...

``node`` prepares a node's container and then becomes its kubelet. The engine gives the container a new network
namespace at each start, so ``node`` first moves the node's other containers, such as its proxy, into that one.

``admin`` is the first service to start and the last to stop. It writes a kubeconfig next to the Compose file and
reports when the nodes are Ready. On exit it removes what Compose does not track: the containers of the pods of each
node that has stopped, and, if all have, that kubeconfig, unless the user has changed it.

An engine that starts after a crash of its own stops all containers, and then takes them for stopped by the user. So
``admin`` fails if the engine does not answer at its exit, is restarted for that failure, and starts the others.
"""

import argparse
import asyncio
import contextlib
import errno
import fcntl
import itertools
import logging
import os
import shutil
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from datetime import datetime
from pathlib import Path
from typing import TYPE_CHECKING, Any, NoReturn

import orjson

from minik8s.cluster.certs.kubeconfig import update

if TYPE_CHECKING:
    from minik8s.kubeclient import Client

_ENGINE = "unix:///var/run/docker.sock"
_PROJECT = "com.docker.compose.project"
_SERVICE = "com.docker.compose.service"
_RETRY_SECONDS = 1.0
#: An engine that is shutting down does not answer, and waits for us.
_EXIT_TIMEOUT = 10
#: Between SIGTERM and SIGKILL, as `docker compose stop` gives any container.
_POD_GRACE_SECONDS = 10
#: In the pods' volume: written when admin was stopped by the engine, not by the user.
_INTERRUPTED = "interrupted"
#: A service that stopped at most so long before admin is taken to have stopped with it.
_TOGETHER_SECONDS = 30.0

_NEXT_STEPS = """
The cluster is up, {nodes} Ready. Next, in another terminal:
  {use}
  kubectl get nodes
  docker compose down --volumes          (removes everything)
"""


@contextlib.contextmanager
def _engine(timeout: int = 60) -> Iterator[Any]:
    """Yield a ``docker.APIClient``. Any failure to reach the engine, or error from it, is an OSError."""
    import docker

    try:
        with docker.APIClient(base_url=_ENGINE, version="auto", timeout=timeout) as api:
            yield api
    except docker.errors.DockerException as error:
        raise OSError(f"the Docker engine: {error}") from error


def host_path_of(folder: str) -> str:
    """Return the host path of a volume mounted in this container, which the engine needs to mount it into another."""
    with _engine() as api:
        return _host_path(api, folder)


def _host_path(api: Any, folder: str) -> str:
    mounts = api.inspect_container(socket.gethostname())["Mounts"]
    return str(next(mount["Source"] for mount in mounts if mount["Destination"] == folder))


def _services(api: Any, own: dict[str, Any]) -> list[dict[str, Any]]:
    """List the containers of all services in the Compose project of the inspected container ``own``."""
    labels = [f"{_PROJECT}={own['Config']['Labels'][_PROJECT]}", "com.docker.compose.oneoff=False"]
    return list(api.containers(all=True, filters={"label": labels}))


def _lock_node(directory: Path, *, wait: bool) -> int | None:
    """Take the lock that a node's kubelet holds for as long as it runs, and return its file descriptor.

    Return None if it is held and ``wait`` is false.
    """
    lock = os.open(f"{directory}.lock", os.O_RDWR | os.O_CREAT, 0o600)
    try:
        fcntl.flock(lock, fcntl.LOCK_EX if wait else fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        os.close(lock)
        return None
    return lock


# -- the node service --


def _node(options: argparse.Namespace) -> NoReturn:
    """Prepare this container and exec the kubelet. Until that succeeds, the node does not report Ready."""
    reported = ""
    while True:
        try:
            with _engine() as api:
                pods = _host_path(api, str(options.pods))
                _rejoin(api, api.inspect_container(socket.gethostname()))
            break
        except OSError as error:
            if str(error) != reported:
                reported = str(error)
                print(f"the kubelet cannot start yet: {error}", file=sys.stderr, flush=True)
            time.sleep(_RETRY_SECONDS)
    lock = _lock_node(options.pods / options.name, wait=True)
    assert lock is not None
    os.set_inheritable(lock, True)
    subprocess.run(["mount", "-o", "remount,rw", "/proc/sys"], check=True)
    _reject_unassigned_addresses(options.flags)
    # The engine resolves pod volumes on the host, so their directory is mounted at its host path in here too.
    os.makedirs(pods, exist_ok=True)
    subprocess.run(["mount", "--bind", options.pods, pods], check=True)
    root_dir = f"--root-dir={pods}/{options.name}"
    os.execv(sys.executable, [sys.executable, "-m", "minik8s.kubelet", root_dir, *options.flags])


def _reject_unassigned_addresses(kubelet_flags: list[str]) -> None:
    """Keep packets to unassigned pod and Service addresses from leaving this node by the engine's network."""
    from minik8s.cluster.host.networking import edge
    from minik8s.cluster.state.spec import SERVICE_CIDR
    from minik8s.componentbase.linux.rtnetlink import Rtnetlink

    with Rtnetlink() as netlink:
        for argument in kubelet_flags:
            flag, _, cidrs = argument.partition("=")
            if flag == "--cluster-cidr":
                for cidr in cidrs.split(","):
                    edge.reject_unassigned(netlink, cidr)
        uplinks = edge.uplinks(netlink, SERVICE_CIDR)
    for hook, link in itertools.product(("FORWARD", "OUTPUT"), uplinks):
        subprocess.run(["iptables", "-w", "-A", hook, "-o", link, "-d", SERVICE_CIDR, "-j", "REJECT"], check=True)


def _rejoin(api: Any, node: dict[str, Any]) -> None:
    """Make each service with ``network_mode: service:NODE`` run in the current network namespace of ``node``.

    The engine leaves a running one in the previous namespace, which has no links any more, and never retries one that
    it tried to start while the node was down. Raises OSError.
    """
    labels = node["Config"]["Labels"]
    for entry in _services(api, node):
        service = entry["Labels"][_SERVICE]
        if entry["HostConfig"]["NetworkMode"] != f"container:{node['Id']}":
            if service == f"{labels[_SERVICE]}-proxy":
                raise OSError(f"{service} belongs to an earlier container of this node: run `docker compose up -d`")
            continue
        state = api.inspect_container(entry["Id"])["State"]
        if state["Status"] in ("created", "exited"):
            api.start(entry["Id"])
        elif state["Status"] == "running" and _network_of(state["Pid"]) != _network_of(node["State"]["Pid"]):
            print(f"restarting {service} in this node's new network namespace", flush=True)
            api.restart(entry["Id"], timeout=1)


def _network_of(pid: int) -> str:
    return os.readlink(f"/proc/{pid}/ns/net")


# -- the kubeconfig beside the Compose file ---------------------------------------------------------------------------


def write_kubeconfig(content: bytes, target: Path) -> None:
    """Write our entries into the kubeconfig, owned by the owner of its directory. Raises OSError, also if an unrelated
    file has that name.
    """
    kubeconfig = orjson.loads(content)
    names = [cluster["name"] for cluster in _read_kubeconfig(target).get("clusters") or []]
    if os.path.lexists(target) and kubeconfig["current-context"] not in names:
        raise FileExistsError(errno.EEXIST, "another file has that name")
    update(target, kubeconfig)
    owner = target.parent.stat()
    os.chown(target, owner.st_uid, owner.st_gid, follow_symlinks=False)


def _read_kubeconfig(path: Path) -> dict[str, Any]:
    """Return the kubeconfig in a regular file; empty for anything else."""
    from minik8s.componentbase.auth import kubeconfigfile

    if path.is_symlink() or not path.is_file():
        return {}
    try:
        return kubeconfigfile.read(str(path))
    except kubeconfigfile.ConfigError:
        return {}


def _remove_kubeconfig(content: bytes, target: Path) -> None:
    """Remove the kubeconfig, unless the user has changed it."""
    if _read_kubeconfig(target) == orjson.loads(content):
        target.unlink()


# -- the admin service --


async def _await_nodes(kubeconfig: Path, server: str, names: set[str], pods: Path) -> None:
    from minik8s.cluster.operations.readiness import is_ready
    from minik8s.componentbase.retrylog import RetryLog
    from minik8s.kubeclient import ApiError, Client, Config, TransportError

    retries = RetryLog(logging.getLogger(__name__), server)
    config = Config.load(str(kubeconfig))._replace(server=server)
    async with Client(config, user_agent="mk8s-compose", timeout=5.0) as client:
        while True:
            try:
                nodes = await client.resource("v1", "nodes").list()
                if names <= {node["metadata"]["name"] for node in nodes["items"] if is_ready(node)}:
                    await _add_ingress_class(client, pods / "ingress-class.done")
                    return
            except (ApiError, TransportError) as error:
                retries.failed("waiting for the API server", error, logging.DEBUG)
            await asyncio.sleep(0.5)


async def _add_ingress_class(client: "Client", marker: Path) -> None:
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


def _resume(interrupted: Path) -> None:
    """Start the services that the engine stopped together with us. Each node starts those in its network namespace.

    If the engine refuses one, start the rest and exit with 1, to be restarted.
    """
    from docker.errors import APIError

    since = interrupted.stat().st_mtime - _TOGETHER_SECONDS
    refusals = []
    with _engine() as api:
        for entry in _services(api, api.inspect_container(socket.gethostname())):
            if _should_resume(api.inspect_container(entry["Id"]), since):
                service = entry["Labels"][_SERVICE]
                print(f"starting {service}, which the engine stopped", flush=True)
                try:
                    api.start(entry["Id"])
                except APIError as error:
                    refusals.append(f"the Docker engine does not start {service}: {error.explanation}")
    if refusals:
        sys.exit("\n".join([*refusals, "If this lasts, run: docker compose up -d --force-recreate"]))
    interrupted.unlink()


def _should_resume(container: dict[str, Any], since: float) -> bool:
    """Return whether a long-running container with a network of its own has exited after the Unix time ``since``."""
    state = container["State"]
    host_config = container["HostConfig"]
    has_stopped = state["Status"] == "exited" and datetime.fromisoformat(state["FinishedAt"]).timestamp() > since
    restarts = host_config["RestartPolicy"]["Name"] == "unless-stopped"
    return has_stopped and restarts and not host_config["NetworkMode"].startswith("container:")


def _clean_up(pods: Path, kubeconfig: Path, content: bytes) -> None:
    """Remove the pods of the nodes that have stopped, and the kubeconfig if all have. Exit with 1 without an engine."""
    try:
        with _engine(_EXIT_TIMEOUT) as api:
            on_host = _host_path(api, str(pods))
    except OSError as error:
        (pods / _INTERRUPTED).touch()
        sys.exit(f"the cluster resumes when the engine is back: {error}")
    nodes = [node for node in pods.iterdir() if node.is_dir()]
    # We hold these locks until we exit, so a kubelet that is restarted meanwhile waits for us.
    stopped = [node for node in nodes if _lock_node(node, wait=False) is not None]
    if stopped == nodes:
        _remove_kubeconfig(content, kubeconfig)
    _remove_pods(stopped, on_host)


def _remove_pods(nodes: list[Path], on_host: str) -> None:
    """Stop and remove the containers of these nodes' pods, and their secret volumes.

    Other volumes stay until ``docker compose down --volumes``.
    """
    from minik8s.cluster.operations.down import remove_secret_volumes

    purge = [sys.executable, "-m", "minik8s.kubelet.cri.docker", "--purge", f"--endpoint={_ENGINE}"]
    purge.append(f"--grace-period={_POD_GRACE_SECONDS}")
    processes = {node: subprocess.Popen([*purge, f"--root-dir={on_host}/{node.name}"]) for node in nodes}
    for node, process in processes.items():
        if process.wait() == 0:
            shutil.rmtree(node / "docker", ignore_errors=True)  # the runtime's records of them
            for problem in remove_secret_volumes(node):
                print(f"error: {problem}", file=sys.stderr)


def _exit_on_signal(*_: object) -> NoReturn:
    raise SystemExit(0)


def _admin(options: argparse.Namespace) -> None:
    content = options.kubeconfig.read_bytes()
    exported = options.beside / "kubeconfig"
    signal.signal(signal.SIGTERM, _exit_on_signal)
    signal.signal(signal.SIGINT, _exit_on_signal)
    if (options.pods / _INTERRUPTED).exists():
        _resume(options.pods / _INTERRUPTED)  # if this fails, the engine restarts us
    try:
        usage_hint = "export KUBECONFIG=$PWD/kubeconfig"
        try:
            write_kubeconfig(content, exported)
        except OSError as error:
            print(f"no kubeconfig beside the Compose file: {error.strerror}", flush=True)
            usage_hint = f"docker compose exec -T admin cat {options.kubeconfig} > FILE && export KUBECONFIG=FILE"
        asyncio.run(_await_nodes(options.kubeconfig, options.server, set(options.nodes.split(",")), options.pods))
        print(_NEXT_STEPS.format(nodes=options.nodes.replace(",", ", "), use=usage_hint), flush=True)
        while True:
            signal.pause()
    finally:
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
        _clean_up(options.pods, exported, content)


def main(argv: list[str] | None = None) -> int:
    parser = argparse.ArgumentParser(
        prog="python -m minik8s.cluster.composed", description=__doc__, allow_abbrev=False
    )
    commands = parser.add_subparsers(dest="command", required=True)
    folder = commands.add_parser("folder")
    folder.add_argument("path")
    node = commands.add_parser("node")
    node.add_argument("--pods", required=True, type=Path, help="where the kubelets' root directories are mounted")
    node.add_argument("--name", required=True, help="the node's name")
    node.add_argument("flags", nargs="*", help="the kubelet's flags, after --")
    admin = commands.add_parser("admin")
    admin.add_argument(
        "--kubeconfig",
        required=True,
        type=Path,
        help="the administrator's kubeconfig, with the server address for the host",
    )
    admin.add_argument("--server", required=True, help="the API server's URL from inside this container")
    admin.add_argument("--beside", required=True, type=Path, help="where the Compose file's folder is mounted")
    admin.add_argument("--pods", required=True, type=Path, help="where the kubelets' root directories are mounted")
    admin.add_argument("--nodes", required=True, help="comma-separated names of the nodes to wait for")
    options = parser.parse_args(argv)
    if options.command == "folder":
        print(host_path_of(options.path))
    elif options.command == "node":
        _node(options)
    else:
        _admin(options)
    return 0


if __name__ == "__main__":
    sys.exit(main())
