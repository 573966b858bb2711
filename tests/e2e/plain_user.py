"""Runs a cluster as a plain user."""

import contextlib
import shutil
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.e2e.running import ROOT, Running, plain_user

#: In a new mount namespace, lets every user read the interpreter and the code.
READABLE_CODE = """
set -e; home=$1; shift
for path in "$BASE" "$CODE"; do mkdir -p "$home/view$path"; mount --rbind "$path" "$home/view$path"; done
for path in "$BASE" "$CODE"; do
    top=/$(echo "$path" | cut -d/ -f2)
    [ ! -e "$path" ] || setpriv --reuid=nobody --clear-groups test -x "$path" || mount -t tmpfs -o mode=755 tmpfs "$top"
    mkdir -p "$path"; mount --rbind "$home/view$path" "$path"
done
"""
#: Likewise, and gives the namespace an /etc of its own.
OWN_ETC = f"""{READABLE_CODE}
mkdir "$home/etc"; mount -t tmpfs tmpfs "$home/etc"; mkdir "$home/etc/upper" "$home/etc/work"
mount -t overlay -o "lowerdir=/etc,upperdir=$home/etc/upper,workdir=$home/etc/work" overlay /etc
"""
#: Runs a command as a real user who has subordinate ids.
SOMEBODY = f"""{READABLE_CODE}
echo nobody:2000000000:65536 >"$home/ids"
for file in /etc/subuid /etc/subgid; do touch $file; mount --bind "$home/ids" $file; done
export HOME="$home"
exec setpriv --reuid=nobody --regid=nogroup --clear-groups "$@"
"""


@pytest.fixture
def prefix() -> Iterator[tuple[str, ...]]:
    with plain_user() as command:
        yield command


@contextlib.contextmanager
def as_nobody(name: str) -> Iterator[Running]:
    """Yield a cluster of the user ``nobody``, for the block to start, and remove it afterwards."""
    with tempfile.TemporaryDirectory(prefix="mk8s-nobody-", dir="/var/tmp") as home:
        shutil.chown(home, "nobody")
        become = (
            "env",
            f"BASE={sys.base_prefix}",
            f"CODE={ROOT}",
            "unshare",
            "--mount",
            "sh",
            "-c",
            SOMEBODY,
            "sh",
            home,
        )
        made = Running(Path(home, "home"), name, become)
        try:
            yield made
        finally:
            made.mk8s("down", "--name", made.name, "--purge")
        assert not made.home.path.exists()
