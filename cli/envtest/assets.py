"""Write ``etcd``, ``kube-apiserver`` and ``kubectl`` as scripts that run minik8s, and print their directory."""

from __future__ import annotations

import argparse
import shlex
import shutil
import sys
from pathlib import Path
from typing import TYPE_CHECKING

from minik8s.cluster import ClusterError, home

if TYPE_CHECKING:
    from minik8s.cli.options.local import EnvtestOptions


_HEADER = "#!/bin/sh\n# Written by mk8s envtest.\n"


def main(argv: list[str]) -> int:
    parser = argparse.ArgumentParser(
        prog="mk8s envtest",
        description="Write the programs that controller-runtime's envtest starts, and print their directory.",
        epilog='Example: KUBEBUILDER_ASSETS="$(mk8s envtest)" go test ./...',
        allow_abbrev=False,
    )
    parser.add_argument("--controllers", action="store_true", help="also run the controller manager and the scheduler")
    parser.add_argument("--node", action="store_true", help="also run a node, so that pods run; implies --controllers")
    parser.add_argument("--bin-dir", type=Path, help="where to write them (default: below $MK8S_HOME/.envtest)")
    options: EnvtestOptions = parser.parse_args(argv)
    mode = "node" if options.node else "controllers" if options.controllers else "apiserver"
    try:
        directory = (options.bin_dir or home.root() / ".envtest" / mode).absolute()
        write(directory, mode)
    except (ClusterError, OSError) as error:
        print(f"error: {error}", file=sys.stderr)
        return 1
    print(directory)
    return 0


def write(directory: Path, mode: str) -> None:
    """Write the ``etcd``, ``kube-apiserver`` and ``kubectl`` wrapper scripts into ``directory``.

    ``mode`` says how much the ``kube-apiserver`` script starts: ``apiserver``, ``controllers`` or ``node``. Raises
    ClusterError, and changes nothing, if that would overwrite a program that ``mk8s envtest`` did not write.
    """
    python = [sys.executable, "-P", "-m"]
    apiserver = ["minik8s.apiserver"] if mode == "apiserver" else ["minik8s.cli.envtest.controlplane", mode]
    kubectl = shutil.which("kubectl")
    commands = {
        "etcd": [*python, "minik8s.etcd_raft"],
        "kube-apiserver": [*python, *apiserver],
        "kubectl": [kubectl] if kubectl and not _is_ours(Path(kubectl)) else [*python, "minik8s.cli"],
    }
    for name in commands:
        if (directory / name).exists() and not _is_ours(directory / name):
            raise ClusterError(f"{directory / name} was not written by mk8s envtest: choose another --bin-dir")
    directory.mkdir(parents=True, exist_ok=True)
    for name, command in commands.items():
        home.write(directory / name, f'{_HEADER}exec {shlex.join(command)} "$@"\n'.encode(), 0o755)


def _is_ours(program: Path) -> bool:
    with program.open("rb") as file:
        return file.read(len(_HEADER)) == _HEADER.encode()
