"""File systems on which a home directory may lie, and an image that asks much of them."""

import functools
import subprocess
import tarfile
from contextlib import contextmanager

import pytest

from tests.kubelet.images.registry_server import build, tar_of
from tests.kubelet.images.samples import base_layer, directory, entry, symlink

#: Each mounts on $1, and may use the directory $2. ramfs reports no free space.
MOUNTS = {
    "overlayfs": 'cd "$2"; mkdir lower upper work; mount -t overlay home -o lowerdir=lower,upperdir=upper,workdir=work "$1"',
    "tmpfs": 'mount -t tmpfs -o mode=755 home "$1"',
    "ramfs": 'mount -t ramfs -o mode=755 home "$1"',
    "fuse": 'bindfs --xattr-none "$2" "$1"',
    "fuse-overlayfs": 'cd "$2"; mkdir l u w; fuse-overlayfs -o "lowerdir=$2/l,upperdir=$2/u,workdir=$2/w" "$1"',
    "fuse-without-owners": 'bindfs --chown-ignore "$2" "$1"',
}
FUSE = pytest.param("fuse", marks=pytest.mark.binary("bindfs"))
#: The root of a container under rootless Podman or Docker, unless the kernel's overlayfs is used.
FUSE_OVERLAYFS = pytest.param("fuse-overlayfs", marks=pytest.mark.binary("fuse-overlayfs"))

#: Lists the image in the working directory, as ``LISTING``.
LIST = """
ls -A | grep -e deleted -e entrypoint
find srv data -mindepth 1 | sort | while read -r name; do stat -c '%n %a %u' $name; done
stat -c %h data/twin srv/replaced/twin
"""
LISTING = """\
data/deep 755 0
data/deep/file 755 0
data/seed 4640 101
data/twin 4640 101
srv/private 755 0
srv/private/again 755 0
srv/replaced 751 202
srv/replaced/sub 755 0
srv/replaced/sub/new 644 303
srv/replaced/twin 644 303
2
2"""


@functools.cache
def demanding_image():
    """Whiteouts, an opaque directory, hard links and several users. The last layer brings a deleted directory back."""
    return build(
        [
            base_layer(),
            tar_of(
                ("srv/private", directory(0o700, 202)), ("srv/private/old", b""), ("srv/replaced/sub", directory(0o700))
            ),
            tar_of(
                ("srv/.wh.gone", b""),
                ("srv/.wh.private", b""),
                ("srv/replaced", directory(0o751, 202)),
                ("srv/replaced/.wh..wh..opq", b""),
                ("srv/replaced/sub/new", entry(owner=303)),
                ("srv/replaced/twin", entry(tarfile.LNKTYPE, owner=303, to="srv/replaced/sub/new")),
                ("here", symlink("data")),
                ("data", directory(0o770, 101)),
                ("here/.wh.link", b""),
                (".wh.entrypoint.sh", b""),
                (".wh..wh..opq", b""),
            ),
            tar_of(("srv/private/again", b"")),
        ],
        {"Env": ["PATH=/bin"]},
    )


@contextmanager
def mounted(kind, folder):
    """Mount a new file system of this kind on ``folder``, which is created beside its backing directory."""
    backing = folder.with_name(f"{folder.name}-backing")
    backing.mkdir(parents=True)
    folder.mkdir()
    subprocess.run(["sh", "-ec", MOUNTS[kind], "sh", folder, backing], check=True)
    try:
        yield folder
    finally:
        subprocess.run(["umount", "--lazy", folder], check=True)
