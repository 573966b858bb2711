"""Entry point of the federation add-on: ``python -m minik8s.addons.federation``."""

import sys

from minik8s.addons.federation import options
from minik8s.addons.federation.component import run
from minik8s.componentbase import logs, process
from minik8s.kubeclient import ConfigError


def main(argv: list[str] | None = None) -> int:
    """Run the add-on until it is signalled, and return the exit code."""
    flags = options.read(argv)
    logs.setup(flags.verbosity)
    try:
        return process.run(run(flags))
    except ConfigError as error:
        print(f"error: {error}", file=sys.stderr)
        return 1


if __name__ == "__main__":
    sys.exit(main())
