"""Entry point: ``python -m minik8s.kubelet --flags``."""

import gc
import logging
import os
import sys


def main(argv: list[str] | None = None) -> int:
    gc.disable()  # imports leave next to no garbage
    from minik8s.componentbase import logs, process
    from minik8s.kubeclient import ConfigError
    from minik8s.kubelet import component
    from minik8s.kubelet.options import read
    from minik8s.util.linux import netns

    gc.freeze()
    gc.enable()
    netns.enter_deferred()
    options = read(argv)
    logs.setup(options.verbosity)
    os.umask(0o022)  # volume directories must be readable by non-root containers, whatever umask we inherit
    if options.runtime_endpoint.startswith("native"):
        # Imported here so that a process that preloads a component's modules finds them.
        import minik8s.kubelet.cri.native.runtime  # noqa: F401
    try:
        return process.run(component.run(options))
    except (ConfigError, ValueError) as error:
        logging.getLogger("kubelet").error("%s", error)
        return 1


if __name__ == "__main__":
    sys.exit(main())
