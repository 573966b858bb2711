"""``python -m minik8s.cluster.machines``: the keeper."""

import sys


def main(argv: list[str] | None = None) -> int:
    from minik8s.cluster.machines import keeper
    from minik8s.componentbase import logs, process
    from minik8s.componentbase.flags import parse

    options = parse(keeper.Options, argv, "keeper", "Keeps a cluster of several machines together.")
    logs.setup(options.verbosity)
    return process.run(keeper.run(options))


if __name__ == "__main__":
    sys.exit(main())
