"""Checks a member's database file before it is mapped into memory, where reading beyond its end would be a SIGBUS."""

import sys
from pathlib import Path

import lmdb

from minik8s.etcd_raft.etcdutl.bbolt import is_bbolt
from minik8s.util.host import programs

#: A compacting copy reads every page that is in use.
_READ_ALL = """
import lmdb, os, sys
with lmdb.open(sys.argv[1], subdir=False, readonly=True, lock=False, max_dbs=4) as env:
    env.copyfd(os.open(os.devnull, os.O_WRONLY), compact=True)
"""
_META_PAGES = 2


def database_damage(path: Path) -> str:
    """Return why the file cannot be opened as a member's database; empty if it can. It does not verify the content."""
    size = path.stat().st_size
    if not size:
        return f"{path}: the database is empty"
    try:
        with lmdb.open(str(path), subdir=False, readonly=True, lock=False, max_dbs=4) as env:
            page_size = env.stat()["psize"]
            expected = (env.info()["last_pgno"] + 1) * page_size
    except lmdb.Error as error:
        return _unreadable(path, error)
    # LMDB does not write free pages at the end, so a sound file may be short too.
    has_whole_pages = size % page_size == 0 and size >= _META_PAGES * page_size
    if size < expected and not (has_whole_pages and _is_readable(path)):
        return f"{path}: the database is truncated: it has {size} of {expected} bytes"
    return ""


def _unreadable(path: Path, error: Exception) -> str:
    """Return the message for a file that LMDB cannot open."""
    if is_bbolt(path):
        return (
            f"{path}: the database is in etcd's format; convert it: "
            f"python -m minik8s.etcd_raft snapshot restore --skip-hash-check {path} --data-dir NEW-DIRECTORY"
        )
    return f"{path}: the database is damaged ({str(error).removeprefix(f'{path}: ')})"


def _is_readable(path: Path) -> bool:
    """Return whether all pages can be read. A subprocess does the reading, because a missing page kills it."""
    command = [sys.executable, "-P", "-c", _READ_ALL, str(path)]
    return programs.run(command, timeout=None).code == 0
