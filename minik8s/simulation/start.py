"""Starts the simulated cluster of a pytest fixture."""

import os
import shlex
import sys
from typing import TYPE_CHECKING, Any

import pytest

from minik8s import USE_WSL, require_python_3_14

if TYPE_CHECKING:
    from minik8s.simulation.cluster import SimulatedCluster


def start_cluster(config: pytest.Config, arguments: dict[str, Any], selection: list[str]) -> SimulatedCluster:
    """Start a cluster whose violations name the pytest command that runs ``selection`` with its seed."""
    if sys.platform == "win32":
        pytest.fail(USE_WSL, pytrace=False)
    try:
        require_python_3_14("the simulation")
    except ImportError as error:
        raise pytest.fail.Exception(str(error), pytrace=False) from None
    from minik8s.simulation.cluster import SimulatedCluster  # noqa: PLC0415

    if (seed := config.getoption("--mk8s-seed")) is not None:
        arguments = {**arguments, "seed": seed}
    cluster = SimulatedCluster(**arguments)
    hash_seed = os.environ.get("PYTHONHASHSEED", "")
    prefix = [f"PYTHONHASHSEED={hash_seed}"] if hash_seed.isdecimal() else []
    seeding = f"--mk8s-seed={cluster.simulation.seed}"
    cluster.simulation.repeat = shlex.join([*prefix, "pytest", *selection, seeding])
    return cluster
