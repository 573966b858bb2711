"""Parses ``--upstream``, the flag that replaces a component with upstream's binary."""

import os
from pathlib import Path

from minik8s.cluster import ClusterError
from minik8s.cluster.planning.upstream.selection import BINARIES, locate

_COMPONENTS = {binary: component for component, binary in BINARIES.items()} | {"controller-manager": "controllers"}


def parse(arguments: list[str]) -> dict[str, str]:
    """Return paths by component. An argument is ``NAME=PATH``, or a path whose file name is a binary's."""
    paths = {}
    for argument in arguments:
        name, equals, path = argument.partition("=")
        if not equals or "/" in name:
            name = os.path.basename(argument)
            path = argument
            if name not in BINARIES.values():
                raise ClusterError(f"--upstream {argument}: want COMPONENT=PATH, with one of {', '.join(BINARIES)}")
        name = _COMPONENTS.get(name, name)
        if name in paths:
            raise ClusterError(f"--upstream names {name} twice")
        paths[name] = locate(path, Path.cwd())
    return paths
