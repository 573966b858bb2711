"""Asks the CRI runtime behind ``--container-runtime-endpoint`` what it is, and what it lacks."""

import os
import sys
from typing import NamedTuple

import orjson

from minik8s.cluster import ClusterError
from minik8s.util.host import programs


class Runtime(NamedTuple):
    """A CRI runtime. ``network_error`` says why it starts no sandbox; it has to pull ``missing_sandbox_image``."""

    name: str
    network_error: str
    missing_sandbox_image: str


def describe(endpoint: str) -> Runtime:
    """Ask in another process, since this one will fork and gRPC has threads. Raises ClusterError without an answer."""
    command = [sys.executable, "-P", "-m", "minik8s.kubelet.cri.remote", endpoint]
    environment = {**os.environ, "PYTHONPATH": os.pathsep.join(sys.path)}
    result = programs.run(command, env=environment, timeout=None)
    if result.code:
        raise ClusterError(result.last_error)
    return Runtime(**orjson.loads(result.stdout))
