"""A program that tries whether images can be stored in a directory, and run from there.

Usage: ``python -m minik8s.kubelet.cri.native.trial DIR``, as root of the user namespace in which the nodes run. It
unpacks a small image into the empty ``DIR`` and mounts it, with the runtime's own code, and then uses it as a container
would. It prints what went wrong, if anything did. The caller removes ``DIR``.
"""

import hashlib
import io
import os
import sys
import tarfile
from pathlib import Path

from minik8s.kubelet.cri.shim import rootfs, syscalls
from minik8s.kubelet.cri.shim.specs import OverlaySpec
from minik8s.util.host import programs
from minik8s.util.linux.privileges import has_root, other_users

_UNPACK = Path(__file__).parent / "imagestore" / "unpack.py"
_USER = 101
_MODE = 0o750
#: The topmost first. A name that ends in a slash is a directory.
_LAYERS = {
    "top": (".wh.deleted", "opaque/", "opaque/.wh..wh..opq", "opaque/new"),
    "base": ("deleted", "opaque/", "opaque/old", "program", "hard-link", "symlink"),
}
_LINKS = {"hard-link": tarfile.LNKTYPE, "symlink": tarfile.SYMTYPE}


class _Failure(Exception):
    """The message says which step failed."""


def _archive(names: tuple[str, ...]) -> bytes:
    output = io.BytesIO()
    with tarfile.open(fileobj=output, mode="w") as archive:
        for name in names:
            member = tarfile.TarInfo(name)
            member.type = tarfile.DIRTYPE if name.endswith("/") else _LINKS.get(name, tarfile.REGTYPE)
            member.linkname = "program" if name in _LINKS else ""
            member.mode = _MODE
            member.uid = _USER
            archive.addfile(member)
    return output.getvalue()


def _unpack(layer: Path, archive: bytes) -> None:
    blob = layer.with_suffix(".tar")
    blob.write_bytes(archive)
    layer.mkdir()
    diff_id = "sha256:" + hashlib.sha256(archive).hexdigest()
    result = programs.run([sys.executable, "-BIS", _UNPACK, blob, layer, diff_id, "0"])
    if result.code:
        raise _Failure(f"a layer cannot be unpacked: {result.last_error}")


def _mount(directory: Path) -> Path:
    for name in ("rootfs", "upper", "work"):
        (directory / name).mkdir()
    spec: OverlaySpec = {
        "mode": "root" if has_root() else "user",
        "users": 0,
        "capabilities": 0,
        "directory": str(directory),
        "layers": str(directory),
        "lower": list(_LAYERS),
    }
    try:
        syscalls.unshare(syscalls.CLONE_NEWNS)
        syscalls.mount("", "/", "", syscalls.MS_REC | syscalls.MS_PRIVATE)
        rootfs.overlay(spec, str(directory / "rootfs"), lambda _note: None)
    except OSError as error:
        raise _Failure(f"overlayfs cannot mount its layers: {error.strerror}") from None
    return directory / "rootfs"


def _use(root: Path) -> None:
    if sorted(os.listdir(root)) != ["hard-link", "opaque", "program", "symlink"]:
        raise _Failure("the mounted layers show the wrong files")
    if os.listdir(root / "opaque") != ["new"]:
        raise _Failure("a directory that a layer replaces stays visible")
    status = (root / "program").stat()
    if status.st_mode & 0o7777 != _MODE:
        raise _Failure("files do not keep their modes")
    if (has_root() or other_users()) and status.st_uid != _USER:
        raise _Failure("files do not keep their owners")
    try:
        (root / "program").write_text("changed")
        (root / "opaque/new").unlink()
        (root / "opaque").rmdir()
    except OSError as error:  # EIO: the writable layer has no xattrs, as on a plain user's tmpfs before Linux 6.6
        raise _Failure(f"a container cannot change or delete its image's files: {error.strerror}") from None


def main(directory: Path) -> None:
    try:
        for name, entries in _LAYERS.items():
            _unpack(directory / name, _archive(entries))
        _use(_mount(directory))
    except (_Failure, OSError) as failure:
        print(failure)


if __name__ == "__main__":
    main(Path(sys.argv[1]))
