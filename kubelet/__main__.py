"""Entry point: ``python -m minik8s.kubelet --flags``."""

import gc
import sys


def main(argv: list[str] | None = None) -> int:
    gc.disable()  # imports leave next to no garbage
    from minik8s.kubelet import app

    gc.freeze()
    gc.enable()
    options = app.configure(argv)
    if options.runtime_endpoint.startswith("native"):
        # Imported here so that a process that preloads a component's modules finds them.
        import minik8s.kubelet.cri.native.runtime  # noqa: F401
    return app.serve(options)


if __name__ == "__main__":
    sys.exit(main())
