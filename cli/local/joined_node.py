"""What ``mk8s up`` and ``down`` do on a machine that has joined another one's cluster: go on as its node, and leave it."""

import argparse
import sys

from minik8s.cluster import ClusterError
from minik8s.cluster.home import Home
from minik8s.cluster.lifecycle.progress import Progress
from minik8s.cluster.spec import Spec

#: Seconds to wait for the node without ``--timeout``: the first machine may be starting, too.
_JOINED_TIMEOUT = 300.0


def has_joined(home: Home) -> bool:
    return home.exists() and "joined" in Spec.load(home).settings


def resume(home: Home, progress: Progress, timeout: float, *, boot: bool) -> int:
    """After the machine was off, or when something of it is missing. ``boot``: and whenever it starts from now on."""
    from minik8s.cluster.machines import joining

    joining.start(home, Spec.load(home), progress, timeout)
    if boot:
        from minik8s.cluster.host import boot as systemd

        enabled = systemd.enable(home)
        systemd.start(home)
        progress.done(enabled)
    return 0


def up(options: argparse.Namespace, progress: Progress) -> int:
    """There is nothing to choose: the cluster is made on its first machine."""
    given = (options.nodes, options.etcd, options.apiservers, options.runtime, options.api_port, options.config)
    if any(value is not None for value in given) or options.filename or options.listen or options.merge_kubeconfig:
        raise ClusterError(
            "this machine is a node of a cluster on another one: up resumes it, and takes no flag but --boot"
        )
    return resume(Home(options.name), progress, options.timeout or _JOINED_TIMEOUT, boot=options.boot)


def leave(home: Home) -> bool:
    """Before it is taken down: its pods go elsewhere, and the cluster forgets it. False for any other cluster."""
    if not has_joined(home):
        return False
    import asyncio

    from minik8s.cli.__main__ import run
    from minik8s.cluster.machines import joining

    [node] = Spec.load(home).node_names
    flags = ["--ignore-daemonsets", "--delete-emptydir-data", "--force", "--timeout=60s"]

    def say_goodbye() -> None:
        asyncio.run(joining.check_reachable(home))
        run("drain", [node, *flags, f"--kubeconfig={home.kubeconfig}"])
        asyncio.run(joining.request_node_deletion(home))

    for step in (say_goodbye, lambda: asyncio.run(joining.leave_store(home))):
        try:
            step()
        except ClusterError as error:  # it leaves all the same
            print(error, file=sys.stderr)
    return True
