"""The kubectl versions that tests run with: the newest one here, and with ``--matrix`` older ones as well."""

import functools
import json
import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from minik8s.testrunner.prerequisites import KUBECTL_VERSION


@functools.cache
def _default_version() -> str:
    done = subprocess.run(["kubectl", *KUBECTL_VERSION], capture_output=True, text=True, check=False)
    try:
        return json.loads(done.stdout)["clientVersion"]["gitVersion"]
    except (ValueError, KeyError):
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


def installed(*versions: str) -> dict[str, list[pytest.MarkDecorator]]:
    """Return those of these ascending versions that are installed, each with the marks for its tests."""
    found = list(filter(kubectl_of, versions))
    return {version: [] if version == found[-1] else [pytest.mark.matrix] for version in found}


def binaries(*versions: str) -> list[object]:
    """Return a fixture's parameters: the path of each installed version, or else the default kubectl."""
    found = installed(*versions).items()
    return [pytest.param(kubectl_of(v), id=f"kubectl.{v}", marks=marks) for v, marks in found] or ["kubectl"]
