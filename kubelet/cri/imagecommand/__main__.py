"""Entry point: ``python -m minik8s.kubelet.cri.imagecommand REQUEST``."""

import sys

from minik8s.kubelet.cri.imagecommand.operations import main

if __name__ == "__main__":
    sys.exit(main())
