"""Prepares a node's container, and then becomes its kubelet.

The engine gives the container a new network namespace at each start, so the node's proxy is first moved into that one.
"""

import argparse
import itertools
import os
import socket
import string
import sys
from typing import Any, NoReturn

from minik8s.cluster.host.networking import edge
from minik8s.cluster.providers.compose.containers import CONTAINERIZED, SERVICE, engine, host_path, lock_node, services
from minik8s.cluster.state.spec import SERVICE_CIDR
from minik8s.util import wait
from minik8s.util.host import programs
from minik8s.util.linux.rtnetlink import Rtnetlink

_RETRY_SECONDS = 1.0
#: The end of the service registry's address in docker-compose.yml, and its port.
_REGISTRY = "42:5000"


def run(options: argparse.Namespace) -> NoReturn:
    """Prepare this container and exec the kubelet. Until that succeeds, the node does not report Ready."""
    reported = ""
    for _ in wait.attempts(None, _RETRY_SECONDS):
        try:
            with engine() as api:
                pods = host_path(api, str(options.pods))
                _rejoin(api, api.inspect_container(socket.gethostname()))
            break
        except OSError as error:
            if str(error) != reported:
                reported = str(error)
                print(f"the kubelet cannot start yet: {error}", file=sys.stderr, flush=True)
    lock = lock_node(options.pods / options.name, wait=True)
    assert lock is not None
    os.set_inheritable(lock, True)
    if os.statvfs("/proc/sys").f_flag & os.ST_RDONLY:  # a rootless engine leaves it writable
        _run("mount", "-o", "remount,rw", "/proc/sys")
    _reject_unassigned_addresses(options.flags)
    # The engine resolves pod volumes on the host, so their directory is mounted at its host path in here too.
    os.makedirs(pods, exist_ok=True)
    _run("mount", "--bind", options.pods, pods)
    root_dir = f"--root-dir={pods}/{options.name}"
    command = [sys.executable, "-m", "minik8s.kubelet", root_dir, "--shares-volumes", *options.flags]
    if port := os.environ.get("REGISTRY_PORT"):
        subnet = os.environ["ADDRESS"].rpartition(".")[0]
        command += [f"--local-registry=localhost:{port}", f"--local-registry-server={subnet}.{_REGISTRY}"]
    os.execve(sys.executable, command, os.environ | CONTAINERIZED)


def _run(*command: str | os.PathLike[str]) -> None:
    result = programs.run(command)
    if result.code:
        sys.exit(f"the kubelet cannot start: {command[0]}: {result.errors}")


def _reject_unassigned_addresses(kubelet_flags: list[str]) -> None:
    """Keep packets to unassigned pod and Service addresses from leaving this node by the engine's network."""
    service_cidr = os.environ.get("SERVICE_CIDR", SERVICE_CIDR)
    with Rtnetlink() as netlink:
        for argument in kubelet_flags:
            flag, _, cidrs = argument.partition("=")
            if flag == "--cluster-cidr":
                for cidr in cidrs.split(","):
                    edge.reject_unassigned(netlink, cidr)
        uplinks = edge.uplinks(netlink, service_cidr)
    for hook, link in itertools.product(("FORWARD", "OUTPUT"), uplinks):
        pattern = f"{link.rstrip(string.digits)}+"  # eth0 may come back as eth1 after a partition
        _run("iptables", "-w", "-A", hook, "-o", pattern, "-d", service_cidr, "-j", "REJECT")


def _rejoin(api: Any, node: dict[str, Any]) -> None:
    """Make each service with ``network_mode: service:NODE`` run in the current network namespace of ``node``.

    The engine leaves a running one in the previous namespace, which has no links any more, and never retries one that
    it tried to start while the node was down. Raises OSError.
    """
    labels = node["Config"]["Labels"]
    for entry in services(api, node):
        service = entry["Labels"][SERVICE]
        if "HostConfig" not in entry:  # Podman's list lacks it
            name = api.version()["Components"][0]["Name"]
            sys.exit(f"the node cannot start: Compose needs Docker, and this engine is {name}; use ./mk8s up instead")
        if entry["HostConfig"]["NetworkMode"] != f"container:{node['Id']}":
            if service == f"{labels[SERVICE]}-proxy":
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
