"""Builds kustomizations for ``mk8s kustomize`` and ``-k``. A build gives the same objects as kubectl's, or fails.

If ``kustomize`` or ``kubectl`` is on the PATH, ``external`` runs it. Otherwise the built-in builder is used, which
follows kustomize 5.7, the version in kubectl 1.34. Read ``builder`` first. It uses the other modules in this order:

- ``spec`` parses the kustomization file, and ``resources`` holds the objects that it lists
- ``generators``, ``patches``, ``transformers`` and ``replacements`` add and change objects
- ``references`` updates the fields that name a renamed object
"""

import os

from minik8s.apimachinery.meta import Object
from minik8s.cli.kustomize.filenames import NAMES
from minik8s.cli.util.errors import CliError


def is_kustomization(path: str) -> bool:
    """Return whether ``path`` is a directory that holds a kustomization file."""
    return any(os.path.isfile(os.path.join(path, name)) for name in NAMES)


def apply_arguments(paths: list[str]) -> list[list[str]]:
    """Return one argument list for each ``apply`` command needed to apply these paths in order.

    A kustomization directory gets its own ``-k`` command. Consecutive other paths share one command, with a ``-f``
    each.
    """
    commands: list[list[str]] = []
    for path in paths:
        if is_kustomization(path):
            commands.append(["-k", path])
        elif commands and commands[-1][0] == "-f":
            commands[-1] += ["-f", path]
        else:
            commands.append(["-f", path])
    return commands


def build(folder: str) -> list[Object]:
    """Build a kustomization and return its objects in the order in which kubectl applies them. Raises CliError."""
    from minik8s.cli.kustomize import external  # noqa: PLC0415

    check_exists(folder)
    if program := external.find():
        return program.objects(folder)
    from minik8s.cli.kustomize import builder  # noqa: PLC0415

    return builder.build(folder)


def check_exists(folder: str) -> None:
    """Raise CliError with kubectl's message if a path that starts with ``/`` or ``.`` does not exist.

    Any other name may be a remote repository, so it is not checked here.
    """
    if folder.startswith(("/", ".")) and not os.path.exists(folder):
        raise CliError(
            f"must build at directory: not a valid directory: evalsymlink failure on '{folder}' : lstat {folder}: "
            "no such file or directory"
        )
