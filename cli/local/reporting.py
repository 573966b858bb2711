"""How the local commands end on a signal or a failure, and name their cluster in advice."""

import os
import sys
from typing import NoReturn

from minik8s.cluster import ClusterError
from minik8s.cluster.state import disk, selection
from minik8s.kubeclient import ApiError, TransportError
from minik8s.kubeclient.config.kubeconfigfile import MalformedConfig


def report(error: Exception) -> int:
    """Print a failure without a traceback and return the exit code. With ``MK8S_DEBUG`` set, raise it instead."""
    if os.environ.get("MK8S_DEBUG"):
        raise error
    if isinstance(error, MalformedConfig):
        error = ClusterError(error.with_remedy())
    expected = isinstance(error, ClusterError | OSError | ApiError | TransportError)
    unexpected = f"unexpected {type(error).__name__}: {error} (MK8S_DEBUG=1 shows where)"
    print(f"error: {disk.explain(error) if expected else unexpected}", file=sys.stderr)
    return 1


def interrupt(*_: object) -> NoReturn:
    """Handle a signal as if it were Ctrl-C."""
    raise KeyboardInterrupt


def name_flag(name: str) -> str:
    """Return what a suggested command needs to select this cluster."""
    return "" if name == selection.DEFAULT else f" --name {name}"
