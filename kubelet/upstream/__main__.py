"""Prepare a node for upstream's kubelet, and run it: ``python -m minik8s.kubelet.upstream PROGRAM FLAG...``."""

import os
import sys

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.upstream import launch


def main(command: list[str]) -> int:
    try:
        os.execv(command[0], [*command, *launch.prepare(command[1:])])
    except (OSError, RuntimeServiceError) as error:
        print(f"error: cannot start {command[0]}: {error}", file=sys.stderr)
        return 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
