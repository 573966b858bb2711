"""Finds the Python that runs ``mk8s``, for an installation by pip.

A cluster needs orjson and cel-expr-python, which lack wheels for Python 3.15. On 3.14, pip installs everything, and
``mk8s`` runs where it is. On 3.15, it runs in a *standalone environment*: Python 3.14, the locked packages, and a copy
of minik8s, such as ``~/.local/share/mk8s-environments/3f9c0d1e2a4b5c6d``.

The name is a digest of the installed files. So an upgrade gets a new environment, and a running cluster keeps the one
that it started from, whatever happens to the user's. It is data and not cache, because pods' shims run from it. For an
editable installation, the environment points to the checkout, and the name is a digest of its path and its lock file.

Every command on 3.15 runs this module, so it imports little. :mod:`.standalone` creates the environment.
"""

import functools
import os
import sys

import minik8s

#: A standalone environment has this file once it is complete.
STAMP = ".mk8s-standalone"

PACKAGE = os.path.dirname(os.path.realpath(minik8s.__file__))
_PARENT = os.path.dirname(PACKAGE)
IS_CHECKOUT = len(minik8s.__path__) > 1
#: The directory with ``pyproject.toml`` and ``dependencies.lock``.
PROJECT = _PARENT if IS_CHECKOUT else f"{PACKAGE}/cluster/providers/compose/repository-files"


class InstallationError(Exception):
    """The standalone environment cannot be made. The message is one line, with the remedy."""


@functools.cache
def python(extra: str = "") -> str:
    """Return the interpreter that runs ``mk8s``, after creating its environment if needed. Raises InstallationError.

    With the name of an ``extra``, or ``base`` for none, the environment also gets that, and all of its bytecode.
    """
    if minik8s.RUNS_CLUSTERS:
        return sys.executable
    data = os.environ.get("XDG_DATA_HOME", "")
    data = data if os.path.isabs(data) else os.path.expanduser("~/.local/share")
    venv = f"{data}/mk8s-environments/{_digest()}"
    stamps = (STAMP, f".mk8s-{extra or 'base'}", "bin/python")
    if not all(os.path.exists(f"{venv}/{name}") for name in stamps):
        install(venv, extra)
    return f"{venv}/bin/python"


def environment() -> dict[str, str]:
    """Return the variables for :func:`python`, with which it also finds a checkout that is not installed."""
    variables = dict(os.environ)
    if minik8s.RUNS_CLUSTERS and IS_CHECKOUT:
        paths = [_PARENT, *variables.get("PYTHONPATH", "").split(os.pathsep)]
        variables["PYTHONPATH"] = os.pathsep.join(dict.fromkeys(filter(None, paths)))
    return variables


def hand_over(arguments: list[str]) -> None:
    """Replace this process with the ``mk8s`` of the standalone environment. Raises InstallationError."""
    interpreter = python(os.environ.pop("MK8S_EXTRA", ""))
    name = "kubectl" if os.path.basename(sys.argv[0]) == "kubectl" else "mk8s"
    os.execv(interpreter, [interpreter, "-P", f"{os.path.dirname(interpreter)}/{name}", *arguments])


def install(venv: str, extra: str) -> None:
    """Create or extend a standalone environment, with progress on standard error. Raises InstallationError."""
    import subprocess  # noqa: PLC0415

    # In a process of its own, because the installer sets variables and signal handlers.
    command = [sys.executable, "-P", "-m", "minik8s.installer.standalone", venv, extra]
    with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True) as installer:
        error = installer.communicate()[0].strip()
    if installer.returncode:
        raise InstallationError(error or f"the installation into {venv} ended with code {installer.returncode}")


def _digest() -> str:
    """Return the name of the environment, from the hashes that the installer of this package has recorded."""
    import hashlib  # noqa: PLC0415

    try:
        if IS_CHECKOUT:
            with open(f"{PROJECT}/dependencies.lock", "rb") as lock:
                parts = [os.fsencode(PROJECT), lock.read()]
        else:
            site = os.path.dirname(os.path.dirname(minik8s.__file__))
            [info] = (name for name in os.listdir(site) if name.startswith("minik8s-") and name.endswith(".dist-info"))
            with open(f"{site}/{info}/RECORD", "rb") as record:
                parts = sorted(row.strip() for row in record if row.startswith(b"minik8s/") and b",sha256=" in row)
    except (OSError, ValueError) as error:
        raise InstallationError(f"{PACKAGE} is not one whole installation ({error}): install it again") from None
    return hashlib.sha256(b"\n".join([os.uname().machine.encode(), *parts])).hexdigest()[:16]
