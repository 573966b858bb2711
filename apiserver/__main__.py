"""The API server's entry point: ``python -m minik8s.apiserver --etcd-servers=... --cert-dir=...``."""

import gc
import os
import sys

from minik8s.apiserver import options
from minik8s.componentbase import logs, process


def main(argv: list[str] | None = None) -> int:
    flags = options.read(argv)
    logs.setup(flags.verbosity)
    # Import the server only after the flags have been validated.
    gc.disable()  # imports leave next to no garbage, and the search for it would add a tenth to their time
    from minik8s.apiserver.component import run

    gc.freeze()  # or each full collection would pause all requests to scan the imported code
    gc.enable()
    return process.run(run(flags))


if __name__ == "__main__":
    os.environ.setdefault("PYDANTIC_DISABLE_PLUGINS", "1")  # the search for them costs time and memory
    sys.exit(main())
