"""Runs a local program as if it were in the cluster: ``mk8s node shell``, and the programs of the pytest plugin."""

import asyncio
import base64
import contextlib
import json
import os
import re
import subprocess
import sys
from dataclasses import replace

from minik8s.cluster import ClusterError
from minik8s.cluster.host.incluster import InCluster
from minik8s.cluster.providers.interface import Handle, Nodes
from minik8s.kubeclient import ApiError, Client, Config, TransportError
from minik8s.kubeclient.config.environment import kubeconfig_of, refusing_kubeconfig
from minik8s.kubeclient.config.kubeconfigfile import ConfigError
from minik8s.util import wait
from minik8s.util.host import system

#: Many clients read a token only once, so it lasts as long as upstream's extended ones do, or as its Secret.
_TOKEN_SECONDS = 365 * 24 * 3600
_NO_CREDENTIALS = "a worker has no administrator's credentials: use a machine of the control plane"


def enter(cluster: Handle, nodes: Nodes, node: str, command: list[str], account: str = "") -> int:
    """Run a command or a shell on a node, as :meth:`Nodes.enter` does. ``account`` is ``NAMESPACE/NAME``."""
    require_node(cluster, node)
    try:
        config = asyncio.run(configuration(cluster, nodes, node, account))
    except ConfigError as error:
        raise ClusterError(f"{error}; to write the cluster's kubeconfigs again: {cluster.start_command}") from None
    if config.secret:
        # In the background of sh, because the program must find no child that it did not start.
        revoker = ["sh", "-c", '"$@" >/dev/null 2>&1 &', "sh", sys.executable, "-P", "-m", __name__, str(os.getpid())]
        revoker += [str(cluster.kubeconfig), config.namespace, config.secret]
        subprocess.run(revoker, check=True, start_new_session=True)
    return nodes.enter(node, command, config)


def _revoke_after_exit(shell: str, kubeconfig: str, namespace: str, secret: str) -> None:
    """Revoke the token once the process ``shell`` has ended, in whatever way and as whatever program."""
    wait.until(lambda: not system.start_time(int(shell)), None, 0.2)
    asyncio.run(revoke(Config.from_kubeconfig(kubeconfig), namespace, secret))


async def revoke(admin: Config, namespace: str, secret: str) -> None:
    """End the validity of a service account's token, unless the cluster has stopped or the Secret is gone."""
    with contextlib.suppress(ApiError, TransportError):
        async with Client(admin, blocking=True) as client:
            await client.resource("v1", "secrets").delete(secret, namespace=namespace)


def require_node(cluster: Handle, node: str, *, running: bool = True) -> None:
    """Raise ClusterError unless the cluster has this node on this machine, and is ``running``."""
    name = cluster.home.name
    if node not in cluster.spec.node_names:
        known = ", ".join(cluster.spec.node_names) or "none at all"
        raise ClusterError(f"cluster {name} has no node {node} on this machine, but {known}")
    if running and not cluster.is_running():
        raise ClusterError(f"cluster {name} does not run: {cluster.start_command}")


async def configuration(
    cluster: Handle, nodes: Nodes, node: str, account: str, namespace: str = "default"
) -> InCluster:
    """Return the configuration of a program on a node, or without one on this machine. Raises ClusterError.

    The program is the service ``account``, or else the administrator in ``namespace``. The latter needs no API call,
    because a broken cluster is repaired from a node's shell.
    """
    if not cluster.spec.role.runs_control_plane:
        if account:
            raise ClusterError(_NO_CREDENTIALS)
        return replace(nodes.network(node), kubeconfig=refusing_kubeconfig(_NO_CREDENTIALS).decode())
    admin = Config.from_kubeconfig(str(cluster.kubeconfig))
    network = nodes.network(node) if node else InCluster(admin.server)
    user = {"client-certificate-data": _encoded(admin.cert), "client-key-data": _encoded(admin.key)}
    files = {}
    secret = f"mk8s-shell-{os.urandom(4).hex()}" if account else ""
    if account:
        if not re.fullmatch(r"[a-z0-9][-a-z0-9]*/[a-z0-9][-.a-z0-9]*", account):
            raise ClusterError(f"{account!r} names no service account: write NAMESPACE/NAME, such as shop/operator")
        namespace, name = account.split("/")
        user = {"token": await _token(admin, namespace, name, secret)}
        files = {"token": user["token"], "ca.crt": admin.ca.decode(), "namespace": namespace}
    endpoint = {"server": network.server, "certificate-authority-data": _encoded(admin.ca)}
    kubeconfig = kubeconfig_of(f"mk8s-{cluster.home.name}", endpoint, user, namespace=namespace)
    config = replace(network, namespace=namespace, kubeconfig=json.dumps(kubeconfig), account=files, secret=secret)
    return replace(config, machine_kubeconfig=str(cluster.user_kubeconfig))


async def _token(admin: Config, namespace: str, name: str, secret: str) -> str:
    """Create a Secret, and return a token that is bound to it."""
    # It blocks, and so starts no thread: a process with several cannot enter a user namespace.
    async with Client(admin, blocking=True) as client:
        accounts = client.resource("v1", "serviceaccounts")
        try:
            await accounts.get(name, namespace)
        except ApiError as error:
            if not error.not_found:
                raise
            raise ClusterError(
                f"there is no service account {name} in the namespace {namespace}: apply the manifests that define it"
            ) from None
        await client.resource("v1", "secrets").create({"metadata": {"name": secret}}, namespace)
        bound = {"apiVersion": "v1", "kind": "Secret", "name": secret}
        request = {"spec": {"expirationSeconds": _TOKEN_SECONDS, "boundObjectRef": bound}}
        issued = await accounts.create(request, namespace, name=name, subresource="token")
    return str(issued["status"]["token"])


def _encoded(data: bytes) -> str:
    return base64.b64encode(data).decode()


if __name__ == "__main__":
    _revoke_after_exit(*sys.argv[1:])
