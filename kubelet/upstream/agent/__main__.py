"""Entry point of the agent: ``python -m minik8s.kubelet.upstream.agent``."""

import sys

from minik8s.componentbase import logs, process
from minik8s.componentbase.flags import parse
from minik8s.kubelet.upstream.agent.component import Options, run


def main(argv: list[str] | None = None) -> int:
    options = parse(Options, argv, "kubelet.upstream.agent", "Connects the pods of upstream's kubelet to the network.")
    logs.setup(options.verbosity)
    return process.run(run(options))


if __name__ == "__main__":
    sys.exit(main())
