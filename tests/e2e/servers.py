"""Images of the machine's nginx, PostgreSQL and Redis, which start as root, change owners and switch user."""

import re
import shutil
import subprocess
from pathlib import Path

from tests.kubelet.images.archives import docker_files, packed
from tests.kubelet.images.registry_server import build, tar_of
from tests.kubelet.images.samples import directory, symlink

_APPLETS = "sh cat chmod chown find id mkdir sleep stat touch httpd wget".split()  # noqa: SIM905
_NGINX_CONF = b"""
user nginx;
pid /run/nginx.pid;
error_log /dev/stderr;
events {}
http {
    access_log /dev/stdout;
    server { listen 80; return 200 "from nginx"; }
}
"""
_REDIS = b"""#!/bin/sh
set -e
if [ "$(id -u)" = 0 ]; then
    chown -R redis /data
    exec /usr/bin/setpriv --reuid redis --regid redis --clear-groups "$0" "$@"
fi
exec "$@"
"""
_POSTGRES = b"""#!/bin/sh
set -e
mkdir -p "$PGDATA"
chmod 700 "$PGDATA"
if [ "$(id -u)" = 0 ]; then
    chown -R postgres "$PGDATA"
    exec /usr/bin/setpriv --reuid postgres --regid postgres --clear-groups "$0" "$@"
fi
[ -s "$PGDATA/PG_VERSION" ] || initdb --no-sync --auth trust
exec "$@"
"""


def _programs(*paths):
    """Return the layer entries of some programs and their libraries."""
    libraries = subprocess.run(["ldd", *paths], capture_output=True, text=True, check=True).stdout
    files = sorted({*map(str, paths), *re.findall(r"(/\S+) \(0x", libraries)})
    return [(path.lstrip("/"), Path(path).read_bytes()) for path in files]


def _account(name, number):
    return [
        ("etc/passwd", f"root:x:0:0::/:/bin/sh\nnobody:x:65534:65534::/:\n{name}:x:{number}:{number}::/:\n".encode()),
        ("etc/group", f"root:x:0:\n{name}:x:{number}:\n".encode()),
    ]


def write_images(path):
    """Write an archive of ``nginx:1``, ``redis:1``, ``postgres:1`` and ``app:1``, whose ``USER`` is 1001."""
    base = tar_of(
        ("bin/busybox", Path(shutil.which("busybox")).read_bytes()),
        *((f"bin/{name}", symlink("busybox")) for name in _APPLETS),
        ("tmp", directory(0o1777)),
        ("run", None),
        *_programs("/usr/bin/setpriv"),
    )
    server = max(Path("/usr/lib/postgresql").glob("*/bin/postgres")).parents[1]
    shared = [file for file in Path("/usr/share/postgresql", server.name).rglob("*") if file.is_file()]
    postgres = [
        *_programs(
            *(
                server / name
                for name in ("bin/postgres", "bin/initdb", "bin/psql", "lib/plpgsql.so", "lib/dict_snowball.so")
            )
        ),
        *((str(file).lstrip("/"), file.read_bytes()) for file in shared if "man" not in file.parts),
        ("var/run/postgresql", directory(0o2775, 999)),
        ("usr/share/zoneinfo", None),
        ("entrypoint.sh", _POSTGRES),
        *_account("postgres", 999),
    ]
    redis = [
        *_programs("/usr/bin/redis-server", "/usr/bin/redis-cli"),
        ("entrypoint.sh", _REDIS),
        *_account("redis", 998),
    ]
    nginx = [
        *_programs("/usr/sbin/nginx"),
        ("etc/nginx/nginx.conf", _NGINX_CONF),
        ("var/lib/nginx", None),
        ("var/log/nginx", None),
        *_account("nginx", 101),
    ]
    app = [("home/app", directory(0o700, 1001)), *_account("app", 1001)]
    serve = "echo from app >/home/app/index.html && exec httpd -f -p 80 -h /home/app"
    entrypoint = {"Entrypoint": ["/entrypoint.sh"], "WorkingDir": "/data"}
    environment = [f"PATH={server}/bin:/usr/bin:/usr/sbin:/bin", "PGDATA=/data", "PGUSER=postgres"]
    images = {
        "nginx:1": (nginx, {"Cmd": ["nginx", "-g", "daemon off;"]}),
        "redis:1": (redis, {**entrypoint, "Cmd": ["redis-server"]}),
        "postgres:1": (postgres, {**entrypoint, "Cmd": ["postgres"], "StopSignal": "SIGINT"}),
        "app:1": (app, {"User": "1001", "Cmd": ["sh", "-c", serve]}),
    }
    built = [
        (build([base, tar_of(*entries)], {"Env": environment, **config}, compress=False), [name])
        for name, (entries, config) in images.items()
    ]
    path.write_bytes(packed(docker_files(*built)))
