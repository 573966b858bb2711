"""The kubectl versions that tests run with: the pinned one, and with ``--matrix`` older ones as well."""

import functools
import json
import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from tests.runner.pinned import KUBECTL
from tests.runner.prerequisites import KUBECTL_VERSION


@functools.cache
def _default_version() -> str:
    done = subprocess.run(["kubectl", *KUBECTL_VERSION], capture_output=True, text=True, check=False)
    try:
        return json.loads(done.stdout)["clientVersion"]["gitVersion"]
    except ValueError, KeyError:
        return ""


def kubectl_of(version: str) -> str | None:
    """Return the path of a kubectl of this version (``kubectl.1.33``, or the default one if it matches), or None."""
    found = shutil.which("kubectl")
    if found is None:
        return None
    beside = Path(os.path.realpath(found)).parent / f"kubectl.{version}"
    if beside.exists():
        return str(beside)
    return found if _default_version().startswith(f"v{version}.") else None


def behind_dispatcher() -> str | None:
    """Return the real binary if ``kubectl`` is gcloud's dispatcher, which asks for the server's version at each call."""
    if shutil.which("kubectl") and (version := re.fullmatch(r"v(\d+\.\d+)\.\d+-dispatcher", _default_version())):
        return kubectl_of(version[1])
    return None


def default() -> str:
    """Return the pinned kubectl, or else the machine's."""
    return kubectl_of(KUBECTL) or "kubectl"


def marks(version: str) -> list[pytest.MarkDecorator]:
    """Return the marks for a test that needs exactly this version."""
    needed = pytest.mark.skipif(
        not kubectl_of(version), reason=f"needs kubectl {version}, which --all --matrix fetches"
    )
    return [needed] if version == KUBECTL else [needed, pytest.mark.matrix]


def binaries(*older: str) -> list[object]:
    """Return a fixture's parameters: the path of each older version, and that of the default one."""
    repetitions = [pytest.param(kubectl_of(v), id=f"kubectl.{v}", marks=marks(v)) for v in older]
    return [*repetitions, pytest.param(default(), id="kubectl")]
