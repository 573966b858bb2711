"""Copies a file or directory to a node that shares its machine: ``python -m minik8s.kubelet.nodecopy``.

The copy goes where the node's hostPath volumes find it, and never to the machine's own path of that name.
"""

import argparse
import os
import posixpath
import shutil
import sys
from pathlib import Path

from minik8s.kubelet.layout import Layout
from minik8s.kubelet.options import parse_node_mounts
from minik8s.kubelet.volumes.nodefiles import NodeFiles
from minik8s.kubelet.volumes.ownfiles import node_files


def copy(files: NodeFiles, source: str, destination: str) -> str:
    """Copy the machine's ``source`` as ``docker cp`` does, and return its path on the node. Raises OSError."""
    is_directory = os.path.isdir(source) and not os.path.islink(source)
    goes_inside = files.find(destination).is_dir() or (destination.endswith("/") and not is_directory)
    name = os.path.basename(source.rstrip("/"))  # "." for a directory's contents
    target = posixpath.normpath(posixpath.join(destination, name) if goes_inside else destination)
    place = files.own_place(target)
    if place is None:
        raise OSError(
            f"{target} is a path of this machine, which the node shares: choose one that the machine lacks, "
            "map it with extraMounts, or use the kubeadm layout"
        )
    if files.readonly(target):
        raise OSError(f"{target} is in a read-only entry of extraMounts")
    if is_directory and place.resolve().is_relative_to(os.path.realpath(source)):
        raise OSError(f"{source} contains the node's own files, and cannot be copied into itself")
    place.parent.mkdir(parents=True, exist_ok=True)
    _copy_entry(Path(source), place)
    return target


def _copy_entry(source: Path, target: Path) -> None:
    """Merge directories, and replace other files. Symlinks are copied, and never followed."""
    is_directory = source.is_dir() and not source.is_symlink()
    if target.is_symlink() or (target.is_file() and not is_directory):
        target.unlink()
    if not is_directory:
        if target.is_dir():
            raise OSError(f"{source} cannot replace a directory")
        shutil.copy2(source, target, follow_symlinks=False)
        return
    target.mkdir(exist_ok=True)
    for entry in source.iterdir():
        _copy_entry(entry, target / entry.name)
    shutil.copystat(source, target)


def main(argv: list[str] | None = None) -> int:
    parser = argparse.ArgumentParser(prog="python -m minik8s.kubelet.nodecopy", description=__doc__)
    parser.add_argument("source")
    parser.add_argument("destination")
    parser.add_argument("--root-dir", required=True, help="the kubelet's --root-dir")
    parser.add_argument("--node-mounts", type=parse_node_mounts, default=[], help="the kubelet's --node-mounts")
    parser.add_argument("--host-paths", default="machine", help="the kubelet's --host-paths")
    parser.add_argument("--cni-files", action="store_true", help="the node has network plugins' directories of its own")
    parser.add_argument("--runs-plugins", action="store_true", help="the kubelet calls CNI plugins")
    options = parser.parse_args(argv)
    layout = Layout(options.root_dir)
    cni_files = layout.cni_files if options.cni_files else None
    files = node_files(options.host_paths, options.node_mounts, layout, cni_files, options.runs_plugins)
    os.umask(0o022)
    try:
        target = copy(files, options.source, options.destination)
    except OSError as error:
        print(f"error: {error}", file=sys.stderr)
        return 1
    print(f"pods find {target} as a hostPath; on this machine and in the node's shell it is {files.find(target)}")
    parent = posixpath.dirname(target)
    if parent != "/" and files.own_place(parent) is None:
        print(f"note: {parent} is this machine's directory, so pods must mount {target} itself", file=sys.stderr)
    return 0


if __name__ == "__main__":
    sys.exit(main())
