"""Helper commands for the cluster in ``docker-compose.yml``, which talk to the host's Docker engine.

    python -m minik8s.cluster.composed folder /pods        print the host path of the volume mounted at /pods
    python -m minik8s.cluster.composed admin --kubeconfig=/pki/kubeconfig --beside=/project --pods=/pods ...

``admin`` is the first service to start and the last to stop. It writes a kubeconfig next to the Compose file and
reports when the nodes are Ready. On exit it removes what Compose does not track: the pods' containers and that
kubeconfig.
"""

import argparse
import asyncio
import errno
import os
import shutil
import signal
import socket
import subprocess
import sys
from pathlib import Path
from typing import NoReturn

from minik8s.cluster.home import write

_ENGINE = "unix:///var/run/docker.sock"

_NEXT = """
The cluster is up, {nodes} Ready. Next, in another terminal:
  {use}
  kubectl get nodes
  docker compose down --volumes          (removes everything)
"""


def host_path_of(folder: str) -> str:
    """Return the host path of a volume mounted in this container, which the engine needs to mount it into another."""
    import docker

    api = docker.APIClient(base_url=_ENGINE, version="auto")
    try:
        mounts = api.inspect_container(socket.gethostname())["Mounts"]
    finally:
        api.close()
    return str(next(mount["Source"] for mount in mounts if mount["Destination"] == folder))


# -- the kubeconfig beside the Compose file ---------------------------------------------------------------------------


def write_kubeconfig(content: bytes, target: Path) -> None:
    """Write the kubeconfig, owned by the owner of its directory. Raises OSError, also if an unrelated file has that
    name.
    """
    if os.path.lexists(target) and not _ours(content, target):
        raise FileExistsError(errno.EEXIST, "another file has that name")
    write(target, content)
    owner = target.parent.stat()
    os.chown(target, owner.st_uid, owner.st_gid, follow_symlinks=False)


def _ours(content: bytes, target: Path) -> bool:
    """Return whether ``target`` is our kubeconfig: it names the same clusters, even if ``kubectl config`` has rewritten
    it.
    """
    from minik8s.componentbase import reader

    def clusters(text: bytes) -> set[str]:
        return {cluster["name"] for cluster in reader.load(text, str(target))["clusters"]}

    if target.is_symlink() or not target.is_file():
        return False
    try:
        return clusters(target.read_bytes()) == clusters(content)
    except (ValueError, TypeError, KeyError):
        return False


# -- the admin service --


async def _await_nodes(kubeconfig: Path, server: str, names: set[str]) -> None:
    from minik8s.cluster.lifecycle.readiness import is_ready
    from minik8s.kubeclient import ApiError, Client, Config, TransportError

    config = Config.load(str(kubeconfig))._replace(server=server)
    async with Client(config, user_agent="mk8s-compose", timeout=5.0) as client:
        while True:
            try:
                nodes = await client.resource("v1", "nodes").list()
                if names <= {node["metadata"]["name"] for node in nodes["items"] if is_ready(node)}:
                    return
            except (ApiError, TransportError):
                pass  # no API server yet
            await asyncio.sleep(0.5)


def _remove_pods(pods: Path) -> None:
    """Remove the pods' containers. Their volumes stay until ``docker compose down --volumes``."""
    engines = host_path_of(str(pods))
    purge = [sys.executable, "-m", "minik8s.kubelet.cri.docker", "--purge", f"--endpoint={_ENGINE}"]
    nodes = [node for node in pods.iterdir() if node.is_dir()]
    for process in [subprocess.Popen([*purge, f"--root-dir={engines}/{node.name}"]) for node in nodes]:
        process.wait()
    for node in nodes:
        shutil.rmtree(node / "docker", ignore_errors=True)  # the runtime's records of them


def _end(*_: object) -> NoReturn:
    raise SystemExit(0)


def _admin(options: argparse.Namespace) -> None:
    content, beside = options.kubeconfig.read_bytes(), options.beside / "kubeconfig"
    signal.signal(signal.SIGTERM, _end)
    signal.signal(signal.SIGINT, _end)
    try:
        use = "export KUBECONFIG=$PWD/kubeconfig"
        try:
            write_kubeconfig(content, beside)
        except OSError as error:
            print(f"no kubeconfig beside the Compose file: {error.strerror}", flush=True)
            use = f"docker compose exec -T admin cat {options.kubeconfig} > FILE && export KUBECONFIG=FILE"
        asyncio.run(_await_nodes(options.kubeconfig, options.server, set(options.nodes.split(","))))
        print(_NEXT.format(nodes=options.nodes.replace(",", ", "), use=use), flush=True)
        while True:
            signal.pause()
    finally:
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
        if _ours(content, beside):
            beside.unlink()
        _remove_pods(options.pods)


def main(argv: list[str] | None = None) -> int:
    parser = argparse.ArgumentParser(prog="python -m minik8s.cluster.composed", description=__doc__, allow_abbrev=False)
    commands = parser.add_subparsers(dest="command", required=True)
    folder = commands.add_parser("folder")
    folder.add_argument("path")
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
    else:
        _admin(options)
    return 0


if __name__ == "__main__":
    sys.exit(main())
