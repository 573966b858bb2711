"""Entry point of the controller manager: ``python -m minik8s.controllers --kubeconfig=...``."""

import sys

from minik8s.componentbase import logs, process
from minik8s.controllers import options


def main(argv: list[str] | None = None) -> int:
    flags = options.read(argv)
    logs.setup(flags.verbosity)
    # Import the rest only after the flags have been validated.
    from minik8s.controllers.component import run
    from minik8s.controllers.registry import UnknownController
    from minik8s.kubeclient import ConfigError

    if flags.controllers == "*":
        import minik8s.controllers.ahead  # noqa: F401

    try:
        return process.run(run(flags))
    except (UnknownController, ConfigError) as error:
        print(f"error: {error}", file=sys.stderr)
        return 1


if __name__ == "__main__":
    sys.exit(main())
