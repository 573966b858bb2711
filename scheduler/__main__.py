"""Entry point of the scheduler: ``python -m minik8s.scheduler``."""

import sys

from minik8s.componentbase import logs, process
from minik8s.scheduler import options


def main(argv: list[str] | None = None) -> int:
    flags = options.read(argv)
    logs.setup(flags.verbosity)
    # Import the rest only after the flags have been validated.
    from minik8s.kubeclient import ConfigError
    from minik8s.kubeclient.leaderelection import LostLeadership
    from minik8s.scheduler.component import run

    try:
        return process.run(run(flags))
    except (ConfigError, LostLeadership) as error:
        print(f"error: {error}", file=sys.stderr)
        return 1


if __name__ == "__main__":
    sys.exit(main())
