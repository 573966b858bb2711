"""``python -m minik8s.addons.registry``: configures the machine's CNCF Distribution, and becomes it."""

import os
import sys
from dataclasses import dataclass
from pathlib import Path

import orjson

from minik8s.componentbase.flags import flag, parse
from minik8s.util.host import statefile


@dataclass(frozen=True, kw_only=True)
class Options:
    program: str = flag("", "path of Distribution's program", required=True)
    root_dir: str = flag("", "directory of its configuration and contents", required=True)
    port: int = flag(5000, "port on 127.0.0.1")
    refuse_deletion: bool = flag(False, "do not let clients delete manifests and blobs")


def main(argv: list[str] | None = None) -> int:
    options = parse(Options, argv, "registry", "Runs a registry on this machine's loopback.")
    root = Path(options.root_dir)
    root.mkdir(mode=0o700, exist_ok=True)
    config = {
        "version": "0.1",
        "log": {"level": "warn"},
        "storage": {"filesystem": {"rootdirectory": str(root)}, "delete": {"enabled": not options.refuse_deletion}},
        "http": {"addr": f"127.0.0.1:{options.port}", "secret": os.urandom(16).hex()},
        "validation": {"disabled": True},  # or an image with foreign layers is refused
    }
    statefile.write(root / "config.json", orjson.dumps(config), durable=False)
    # Distribution takes every REGISTRY_ variable for a setting, also Podman's REGISTRY_AUTH_FILE.
    environment = {name: value for name, value in os.environ.items() if not name.startswith("REGISTRY_")}
    environment["OTEL_TRACES_EXPORTER"] = "none"  # version 3 would call a collector on localhost
    try:
        os.execve(options.program, [options.program, "serve", str(root / "config.json")], environment)
    except OSError as error:
        print(f"error: cannot run {options.program}: {error.strerror}; mk8s up looks for it again", file=sys.stderr)
        return 1


if __name__ == "__main__":
    sys.exit(main())
