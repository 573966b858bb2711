"""The deployments, each with two nodes, and how to start those that the ``cluster`` fixture does not start itself."""

import contextlib
import os
from collections.abc import Iterator
from pathlib import Path
from unittest import mock

import pytest
import yaml

from minik8s.kubelet.network.namespaces import entered
from minik8s.testing import Cluster
from tests import cleanlogs
from tests.e2e import compose_stack
from tests.e2e.running import Running, plain_user

#: Deployment -> the parameter of the ``cluster`` fixture. Tests elsewhere with the same one share the cluster.
SHAPES = {
    "native": {"nodes": 2},
    "rootless": {"deployment": "rootless"},
    "docker": {"nodes": 2, "runtime": "docker"},
    "containerd": {"nodes": 2, "runtime": "containerd"},
    "kubeadm": {"nodes": 2, "layout": "kubeadm"},
    "compose": {"deployment": "compose"},
}
MARKS = {
    "native": [],
    "rootless": [pytest.mark.long, pytest.mark.binary("unshare")],
    "docker": [pytest.mark.long, pytest.mark.docker],
    "containerd": [pytest.mark.long, pytest.mark.binary("containerd", "runc")],
    "kubeadm": [pytest.mark.long],
    "compose": [pytest.mark.long, *compose_stack.MARKS],
}


class Attached(Cluster):
    """A running cluster whose ports are published in the network namespace ``network``.

    ``variables`` lead to its Docker engine.
    """

    def __init__(self, kubeconfig: Path, network: str = "/proc/self/ns/net", variables: dict | None = None) -> None:
        self.network = network
        self.variables = variables or {}
        self.folder = kubeconfig.parent
        context = yaml.safe_load(kubeconfig.read_text())["current-context"]
        with mock.patch.dict(os.environ, KUBECONFIG=str(kubeconfig)), entered(network):  # its thread stays there
            super().__init__(context=context)


@contextlib.contextmanager
def _rootless(folder: Path) -> Iterator[Cluster]:
    with plain_user() as prefix:
        running = Running(folder, "rootless", prefix)
        try:
            running.up("--nodes", "2")
            with Attached(running.home.kubeconfig) as cluster:
                yield cluster
            for log in running.home.logs.glob("*.log"):
                cleanlogs.check(log.stem, log.read_text(errors="replace"))
        finally:
            running.down("--purge")


@contextlib.contextmanager
def _compose(folder: Path) -> Iterator[Cluster]:
    with compose_stack.fresh_clone(folder) as stack:
        stack.shell("docker compose up --wait")
        with Attached(stack.kubeconfig, stack.engine.network, stack.engine.variables) as cluster:
            yield cluster
        stack.check_logs()


STARTERS = {"rootless": _rootless, "compose": _compose}
