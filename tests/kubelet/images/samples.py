"""Images with the traits of published ones, made of busybox, for every runtime to load."""

import shutil
import struct
import tarfile
from pathlib import Path

from tests.kubelet.images.archives import docker_files, packed
from tests.kubelet.images.registry_server import build, tar_of

APPLETS = "sh cat chmod chown env find grep hostname httpd id ls mkdir sleep sort stat su touch wget".split()  # noqa: SIM905
NET_BIND_SERVICE = struct.pack("<5I", 0x02000001, 1 << 10, 0, 0, 0)  # vfs_cap_data: effective, permitted
EMPTY = bytes(1024)

# What the official nginx, postgres and redis images do before they serve.
ENTRYPOINT = b"""#!/bin/sh
set -e
echo starting > /var/log/access.log
chown -R app:app /data
chmod 700 /data
exec su -s /bin/sh app -c "$1"
"""


def entry(kind=tarfile.REGTYPE, mode=0o644, owner=0, *, to="", xattrs=None):
    info = tarfile.TarInfo()
    info.type, info.mode, info.uid, info.gid, info.linkname, info.mtime = kind, mode, owner, owner, to, 1_000_000
    info.pax_headers = {
        f"SCHILY.xattr.{name}": value.decode(errors="surrogateescape") for name, value in (xattrs or {}).items()
    }
    return info


def directory(mode=0o755, owner=0, **fields):
    return entry(tarfile.DIRTYPE, mode, owner, **fields)


def symlink(to):
    return entry(tarfile.SYMTYPE, 0o777, to=to)


def base_layer():
    busybox = Path(shutil.which("busybox")).read_bytes()
    return tar_of(
        ("bin", None),
        ("bin/busybox", busybox),
        *((f"bin/{name}", symlink("busybox")) for name in APPLETS),
        ("etc/passwd", b"root:x:0:0::/root:/bin/sh\napp:x:101:101::/home/app:/bin/sh\n"),
        ("etc/group", b"root:x:0:\napp:x:101:\nextra:x:202:app\n"),
        ("tmp", directory(0o1777)),
        ("root", directory(0o700)),
        ("home/app", directory(0o750, 101)),
        ("data", directory(0o770, 101)),
        ("data/seed", entry(mode=0o4640, owner=101)),
        ("data/twin", entry(tarfile.LNKTYPE, 0o4640, 101, to="data/seed")),
        ("data/link", symlink("/etc/passwd")),
        ("data/deep/file", b"from the image\n"),
        ("var/log/access.log", symlink("/dev/stdout")),
        ("srv/gone", b""),
        ("srv/replaced/old", b""),
        ("entrypoint.sh", ENTRYPOINT),
    )


def capable_layer():
    """``/capable/busybox`` has the file capability to bind low ports."""
    data = Path(shutil.which("busybox")).read_bytes()
    info = entry(mode=0o755, xattrs={"security.capability": NET_BIND_SERVICE})
    info.name, info.size = "capable/busybox", len(data)
    return info.tobuf(tarfile.PAX_FORMAT) + data + bytes(-len(data) % 512) + EMPTY


def write_server_image(path, name):
    """Repeated layers, omitted parents, whiteouts, foreign xattrs, file capabilities, VOLUME and STOPSIGNAL."""
    repeated = tar_of(("srv/version", b"repeated\n"))
    changes = tar_of(
        ("./", directory(0o700, 101)),
        ("tmp/left", b""),
        ("home/app/.profile", b""),
        ("srv/.wh.gone", b""),
        ("srv/replaced/.wh..wh..opq", b""),
        ("srv/replaced/new", entry(xattrs={"com.apple.provenance": b"\1\2", "trusted.x": b"y"})),
        ("srv/replaced/../link", entry(tarfile.SYMTYPE, 0o777, to="version", xattrs={"user.x": b"y"})),
        ("srv/version", b"between\n"),
    )
    config = {
        "Entrypoint": ["/entrypoint.sh"],
        "Env": ["PATH=/bin", "HOME="],
        "Volumes": {"/data/": {}, "/missing/volume": {}},
        "StopSignal": "SIGQUIT",
    }
    layers = [base_layer(), EMPTY, repeated, changes, EMPTY, repeated, capable_layer(), EMPTY]
    path.write_bytes(packed(docker_files((build(layers, config, compress=False), [name]))))
