"""``python -m minik8s.etcd_raft snapshot restore|status``: bootstrap a new cluster from a snapshot, or inspect one.

The snapshot may be from this store or from etcd 3.4 or 3.5, either saved by ``etcdctl snapshot save`` or copied from
``member/snap/db``. Every new member restores the same file with the same ``--initial-cluster``. Ids, membership and
the log are reset; keys and revisions are kept.
"""

import argparse
import contextlib
import hashlib
import json
import mmap
import os
import shutil
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

from minik8s.etcd_raft.etcdutl import snapshots
from minik8s.etcd_raft.etcdutl.bbolt import FormatError, Reader, is_bbolt
from minik8s.etcd_raft.mvcc.backend import Backend
from minik8s.etcd_raft.mvcc.errors import StoreError
from minik8s.etcd_raft.raft.messages import Snapshot
from minik8s.etcd_raft.server.apply import State
from minik8s.etcd_raft.server.config import parse_cluster
from minik8s.etcd_raft.server.membership import member_id
from minik8s.etcd_raft.wal import WAL
from minik8s.util.host import system

_DIGEST_SIZE = hashlib.sha256().digest_size


class RestoreError(Exception):
    """The snapshot or the arguments are invalid."""


def main(argv: list[str]) -> int:
    flags = _parser().parse_args(argv)
    try:
        if flags.command == "status":
            _print_status(status(flags.snapshot), flags.write_out)
        else:
            restore(flags)
    except (RestoreError, FormatError, snapshots.ConversionError, StoreError, OSError) as error:
        print(f"Error: {error}", file=sys.stderr)
        return 1
    return 0


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="etcd_raft snapshot", description="Restore or inspect a saved snapshot.")
    commands = parser.add_subparsers(dest="command", required=True)
    command = commands.add_parser("restore", help="make a data directory from a snapshot")
    command.add_argument("snapshot", type=Path)
    command.add_argument("--data-dir", type=Path, default=None, help="default NAME.etcd")
    command.add_argument("--name", default="default")
    command.add_argument("--initial-cluster", default="default=http://localhost:2380")
    command.add_argument("--initial-cluster-token", default="etcd-cluster")
    command.add_argument("--initial-advertise-peer-urls", default="http://localhost:2380")
    command.add_argument("--skip-hash-check", action="store_true", help="for a state file copied from a data directory")
    command.add_argument(
        "--bump-revision",
        type=int,
        default=0,
        help="increase the revision by this much, so that clients that have seen later revisions detect the restore",
    )
    command.add_argument(
        "--mark-compacted", action="store_true", help="with --bump-revision: invalidate all earlier watches"
    )
    command = commands.add_parser("status", help="show a snapshot's hash, revision and size")
    command.add_argument("snapshot", type=Path)
    command.add_argument("-w", "--write-out", choices=("simple", "json", "table", "fields"), default="simple")
    return parser


# ---- reading


@contextlib.contextmanager
def _content(snapshot: Path, skip_check: bool) -> Iterator[memoryview]:
    """Map a snapshot into memory, verify its trailing checksum and yield the database without it."""
    with snapshot.open("rb") as file:
        size = os.fstat(file.fileno()).st_size
        if not size:
            raise RestoreError(f"{snapshot} is empty")
        has_digest = size % 512 == _DIGEST_SIZE  # the database itself is a whole number of pages
        if not has_digest and not skip_check:
            raise RestoreError(
                f"snapshot missing hash but --skip-hash-check=false: {snapshot} is not a snapshot, "
                "or was copied from a data directory"
            )
        with mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as mapped, memoryview(mapped) as whole:
            length = size - _DIGEST_SIZE if has_digest else size
            with whole[:length] as content:
                if has_digest and not skip_check:
                    digest = hashlib.sha256(content).digest()
                    if digest != whole[length:]:
                        raise RestoreError(
                            f"expected sha256 {whole[length:].hex()}, got {digest.hex()}: {snapshot} is damaged"
                        )
                yield content


def open_snapshot(snapshot: Path, to: Path, skip_check: bool) -> State:
    """Load a snapshot into a new LMDB file at ``to`` and return its state."""
    to.parent.mkdir(parents=True, exist_ok=True)
    with _content(snapshot, skip_check) as content:
        if is_bbolt(snapshot):
            return snapshots.load(content, to)
        with to.open("wb") as file:
            file.write(content)
            file.flush()
            system.sync(file.fileno())
    try:
        return State(Backend(to, 2 << 30))
    except Exception as error:
        raise RestoreError(f"{snapshot}: invalid database: {error}") from error


def status(snapshot: Path) -> dict[str, int]:
    """Return a snapshot's hash, revision, key count and size. Like etcdutl, this covers every item of every bucket."""
    with tempfile.TemporaryDirectory(prefix="etcd-snapshot-") as folder:
        file = snapshot
        if not is_bbolt(snapshot):
            state = open_snapshot(snapshot, Path(folder) / "db", skip_check=True)
            state.commit()
            file = Path(folder) / "bbolt"
            snapshots.export(state.backend.path, file)
            state.backend.close()
        with _content(file, skip_check=True) as content:
            reader = Reader(content)
            checksum = 0
            revision = 0
            count = 0
            for name in reader.names:
                checksum = _crc32c(name, checksum)
                for key, data in reader.bucket(name):
                    checksum = _crc32c(data, _crc32c(key, checksum))
                    count += 1
                    if name == b"key":
                        revision = int.from_bytes(key[:8], "big")
            return {"hash": checksum, "revision": revision, "totalKey": count, "totalSize": len(content)}


def _crc_table() -> list[int]:
    """Build the CRC-32C (Castagnoli) lookup table; etcd uses that polynomial, and zlib lacks it."""
    table = []
    for number in range(256):
        for _ in range(8):
            number = number >> 1 ^ 0x82F63B78 if number & 1 else number >> 1
        table.append(number)
    return table


_CRC_TABLE = _crc_table()


def _crc32c(data: bytes, value: int) -> int:
    value ^= 0xFFFFFFFF
    for byte in data:
        value = _CRC_TABLE[(value ^ byte) & 0xFF] ^ value >> 8
    return value ^ 0xFFFFFFFF


def _print_status(summary: dict[str, int], output_format: str) -> None:
    row = [
        f"{summary['hash']:x}",
        str(summary["revision"]),
        str(summary["totalKey"]),
        _format_size(summary["totalSize"]),
    ]
    if output_format == "json":
        print(json.dumps(summary, separators=(",", ":")))
    elif output_format == "fields":
        for name, value in zip(("Hash", "Revision", "Keys", "Size"), summary.values(), strict=True):
            print(f'"{name}" : {value}')
    elif output_format == "table":
        titles = ["HASH", "REVISION", "TOTAL KEYS", "TOTAL SIZE"]
        widths = [max(len(a), len(b)) for a, b in zip(titles, row, strict=True)]
        rule = "+" + "+".join("-" * (width + 2) for width in widths) + "+"
        print(rule)
        print("|" + "|".join(f" {head.center(width)} " for head, width in zip(titles, widths, strict=True)) + "|")
        print(rule)
        print("|" + "|".join(f" {cell.rjust(width)} " for cell, width in zip(row, widths, strict=True)) + "|")
        print(rule)
    else:
        print(", ".join(row))


def _format_size(size: int) -> str:
    units = ("B", "kB", "MB", "GB", "TB")
    value = float(size)
    unit = 0
    while value >= 1000 and unit < len(units) - 1:
        value /= 1000
        unit += 1
    return f"{value:.0f} {units[unit]}" if unit == 0 or value >= 10 else f"{value:.1f} {units[unit]}"


# ---- restoring


def restore(flags: argparse.Namespace) -> None:
    """Create a member's data directory from a snapshot, as the ``restore`` command's flags say."""
    if bool(flags.bump_revision) != flags.mark_compacted or flags.bump_revision < 0:
        raise RestoreError("--mark-compacted required if --bump-revision > 0, and is invalid without it")
    data_dir: Path = flags.data_dir or Path(f"{flags.name}.etcd")
    if data_dir.exists() and any(data_dir.iterdir()):
        raise RestoreError(f'data-dir "{data_dir}" not empty or could not be read')
    cluster = parse_cluster(flags.initial_cluster)
    advertised = flags.initial_advertise_peer_urls.split(",")
    if sorted(cluster.get(flags.name, [])) != sorted(advertised):
        raise RestoreError(
            f"--initial-cluster does not list {flags.initial_advertise_peer_urls} for the member {flags.name!r}"
        )
    created = data_dir / "member" if data_dir.exists() else data_dir
    try:
        _create_data_dir(flags, data_dir, cluster)
    except BaseException:
        shutil.rmtree(created, ignore_errors=True)  # a partial data directory would look complete
        raise


def _create_data_dir(flags: argparse.Namespace, data_dir: Path, cluster: dict[str, list[str]]) -> None:
    state = open_snapshot(flags.snapshot, data_dir / "member" / "snap" / "db", flags.skip_hash_check)
    if flags.bump_revision:
        state.store.revision += flags.bump_revision
        state.store.compact(state.store.revision)
    start = reset_membership(state, cluster, flags.initial_cluster_token)
    state.backend.close()
    create_log(data_dir, state, start, cluster[flags.name], flags.initial_cluster_token)
    print(f"restored revision {state.store.revision} into {data_dir}")


def reset_membership(state: State, cluster: dict[str, list[str]], token: str) -> Snapshot:
    """Make ``state`` the first state of a new cluster, commit it, and return where that cluster's log starts."""
    membership = state.membership
    membership.members = {}
    membership.removed = set()
    membership.bootstrap(cluster, token)
    state.alarms = set()
    state.save_alarms()
    # Deterministic on all members, and past the old log, so that none of its entries can be mistaken for ours.
    state.applied += 1
    state.applied_term += 1
    state.commit()
    return Snapshot(state.applied, state.applied_term, membership.conf_state())


def create_log(data_dir: Path, state: State, start: Snapshot, peer_urls: list[str], token: str) -> None:
    """Create the log of the member at ``peer_urls``, after :func:`reset_membership`."""
    metadata = {"member": member_id(peer_urls, token), "cluster": state.membership.cluster_id}
    WAL.create(data_dir / "member" / "wal", json.dumps(metadata).encode(), start).close()
