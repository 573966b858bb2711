"""The ``etcd`` of a node: our store, after converting a data directory that ``etcdctl snapshot restore`` made.

In an ordinary cluster ``up`` converts it. Here the administrator restores it while the cluster runs.
"""

import argparse
import os
import runpy
import sys
import tempfile
import time
from pathlib import Path

import orjson

from minik8s.util.host import programs, statefile

_STORE = [sys.executable, "-P", "-S", "-m", "minik8s.etcd_raft"]
#: What etcd's database file has at this offset.
_BBOLT_MAGIC = (16, b"\xed\xda\x0c\xed")


def main(arguments: list[str]) -> None:
    parser = argparse.ArgumentParser(add_help=False, allow_abbrev=False)
    for name in ("data-dir", "name", "initial-advertise-peer-urls"):
        parser.add_argument(f"--{name}", default="")
    options, _ = parser.parse_known_args(arguments)
    if options.data_dir and _is_in_etcd_format(Path(options.data_dir)):
        _convert(Path(options.data_dir), options.name or "default", options.initial_advertise_peer_urls)
    sys.argv[1:] = arguments
    runpy.run_module(_STORE[-1], run_name="__main__", alter_sys=True)


def _is_in_etcd_format(directory: Path) -> bool:
    offset, magic = _BBOLT_MAGIC
    try:
        with (directory / "member" / "snap" / "db").open("rb") as file:
            return os.pread(file.fileno(), len(magic), offset) == magic
    except OSError:
        return False


def _convert(directory: Path, member: str, peer_url: str) -> None:
    """Replace ``directory/member`` by the same data in our format, and keep the original beside it."""
    request = {
        "members": {member: peer_url or "http://localhost:2380"},
        "token": os.urandom(8).hex(),
        "changes": {},
        "revision": time.time_ns() // 1_000_000,  # beyond any that clients have seen, so that they list again
    }
    with tempfile.TemporaryDirectory(prefix=".converting.", dir=directory) as scratch:
        command = [*_STORE, "offline", "build", str(directory), scratch]
        if programs.run_attached(command, stdin=orjson.dumps(request)).code:
            sys.exit(f"error: cannot convert {directory} from etcd's format")
        statefile.sync_tree(Path(scratch))
        original = (directory / "member").rename(directory / time.strftime("member.etcd-%Y%m%d-%H%M%S"))
        Path(scratch, member, "member").rename(directory / "member")
    statefile.sync(directory)
    print(f"converted {directory} from etcd's format; the original is kept in {original}", file=sys.stderr)


if __name__ == "__main__":
    main(sys.argv[1:])
