"""Runs pytest, with our plugin, in a process of its own."""

import os
import subprocess
import sys
from pathlib import Path

#: Plugins of this project's environment that others do not have.
PYTEST = [
    sys.executable,
    "-m",
    "pytest",
    "-q",
    "-p",
    "no:schemathesis",
    "-p",
    "no:hypothesispytest",
    "-p",
    "no:cacheprovider",
]


def run(command: list[str], project: Path, **variables: str) -> subprocess.CompletedProcess[str]:
    environment = {
        k: v for k, v in os.environ.items() if not k.startswith(("PYTEST", "PYTHONPATH", "KUBECONFIG", "MK8S_ORIGINAL"))
    }
    return subprocess.run(
        command, cwd=project, env={**environment, **variables}, capture_output=True, text=True, timeout=300, check=False
    )
