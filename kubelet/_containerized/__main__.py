"""Remove what a stopped containerized kubelet has left: its containers, and its cgroups and mounts on the host."""

import argparse
import sys
from pathlib import Path

from minik8s.kubelet._containerized import rootdir
from minik8s.kubelet.cri.docker import __main__ as docker


def main() -> int:
    """Take the flags of ``python -m minik8s.kubelet.cri.docker``, which runs first."""
    status = docker.main()
    parser = argparse.ArgumentParser()
    parser.add_argument("--root-dir", type=Path)
    options, _ = parser.parse_known_args()
    try:
        rootdir.release(options.root_dir)
    except OSError as error:
        sys.exit(f"error: the mounts below {options.root_dir}: {error}")
    return status


if __name__ == "__main__":
    sys.exit(main())
