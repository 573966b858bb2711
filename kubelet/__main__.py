"""``python -m minik8s.kubelet --flags``."""

import logging
import os
import sys


def main(argv: list[str] | None = None) -> int:
    from minik8s.componentbase import logs, process
    from minik8s.kubeclient import ConfigError
    from minik8s.kubelet import component
    from minik8s.kubelet.options import read

    options = read(argv)
    logs.setup(options.verbosity)
    os.umask(0o022)  # folders of volumes must be readable by non-root containers, whoever started us
    if options.runtime_endpoint.startswith("native"):
        # Named here for whoever imports a component's modules before it is time to run it.
        import minik8s.kubelet.cri.native.runtime  # noqa: F401
    try:
        return process.run(component.run(options))
    except (ConfigError, ValueError) as error:
        logging.getLogger("kubelet").error("%s", error)
        return 1


if __name__ == "__main__":
    sys.exit(main())
