"""Entry point of the service proxy: ``python -m minik8s.proxy``."""

import sys

from minik8s.componentbase import logs, process
from minik8s.proxy import options


def main(argv: list[str] | None = None) -> int:
    flags = options.read(argv)
    logs.setup(flags.verbosity)
    # The rest is imported once the flags are known to be right.
    from minik8s.kubeclient import ConfigError
    from minik8s.proxy.component import clean_up, run
    from minik8s.proxy.program import ProgramError

    try:
        return process.run(clean_up(flags) if flags.cleanup else run(flags))
    except (ConfigError, ProgramError) as error:
        print(f"error: {error}", file=sys.stderr)
        return 1


if __name__ == "__main__":
    sys.exit(main())
