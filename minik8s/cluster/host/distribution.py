"""Finds this machine's program of CNCF Distribution, the registry of ``mk8s up --registry``."""

import contextlib
import os
import shutil

from minik8s.util.host import programs

#: Debian's name, and the project's own, which other programs have too.
_NAMES = ("docker-registry", "registry")


def find(previous: str = "") -> str:
    """Return the program's path, which is ``previous`` while that exists; empty if there is none."""
    if previous and os.access(previous, os.X_OK):
        return previous
    for path in filter(None, map(shutil.which, _NAMES)):
        with contextlib.suppress(OSError):
            if "/distribution" in programs.run([path, "--version"]).output:
                return os.path.abspath(path)
    return ""


def missing() -> str:
    return (
        "the registry needs CNCF Distribution: install Debian's package docker-registry, or put the program registry "
        "from https://github.com/distribution/distribution/releases on the PATH, or use --provider compose"
    )
