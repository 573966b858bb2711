"""OCI images built from Debian's packages and laid out like Docker Hub's official ones.

Each has a shared Debian layer, a package layer, and an entrypoint that starts as root, changes owners and drops privileges.
They are written as the directory that ``files/hub.py`` serves: ``blobs/DIGEST`` and ``tags/REPOSITORY/TAG``.
"""

import gzip
import hashlib
import json
import shutil
import tempfile
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from tests.guest import chroot
from tests.guest.architectures import Architecture

_OCI = "application/vnd.oci.image"
_PATH = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
#: Nothing here is run by the tests, and every megabyte is unpacked under emulation.
_OMITTED = (
    "./dev/*", "./proc/*", "./sys/*", "./var/cache/*", "./var/lib/apt/*", "./var/lib/dpkg/*", "./usr/share/doc/*",
    "./usr/share/man/*", "./usr/share/locale/*", "./usr/share/info/*", "./usr/share/i18n/*", "./usr/share/perl*",
    "./usr/lib/*/perl*", "./usr/lib/*/gconv/*", "*/libperl*", "*/libapt*", "*/libLLVM*", "*/libz3*", "*/bitcode/*", "*/llvmjit*",
)  # fmt: skip
#: As in the index of an official image, where "unknown" is an attestation.
_PLATFORMS = (
    {"os": "linux", "architecture": "amd64"},
    {"os": "unknown", "architecture": "unknown"},
    {"os": "linux", "architecture": "arm", "variant": "v7"},
    {"os": "linux", "architecture": "arm64", "variant": "v8"},
    {"os": "linux", "architecture": "386"},
)
#: A diff ID and a descriptor.
Layer = tuple[str, dict[str, object]]


@dataclass(frozen=True)
class Image:
    #: ``REPOSITORY:TAG`` below ``library/``.
    name: str
    script: str
    config: dict[str, object]
    entrypoint: str = ""
    environment: list[str] = field(default_factory=list)


NGINX = Image(
    "nginx:latest",
    f"""
    groupadd --system --gid 101 nginx && useradd --system --gid 101 --uid 101 nginx
    {chroot.install("nginx")}
    sed -i 's/^user .*/user nginx;/; s/^worker_processes .*/worker_processes 1;/' /etc/nginx/nginx.conf
    ln -sf /dev/stdout /var/log/nginx/access.log && ln -sf /dev/stderr /var/log/nginx/error.log
    """,
    {"Cmd": ["nginx", "-g", "daemon off;"], "StopSignal": "SIGQUIT", "ExposedPorts": {"80/tcp": {}}},
    'exec "$@"',
)
REDIS = Image(
    "redis:latest",
    f"""
    groupadd --system --gid 999 redis && useradd --system --gid 999 --uid 999 redis
    {chroot.install("redis-server")}
    mkdir /data
    """,
    {"Cmd": ["redis-server", "--protected-mode", "no"], "Volumes": {"/data": {}}, "WorkingDir": "/data"},
    """
    if [ "$1" = redis-server ] && [ "$(id -u)" = 0 ]; then
        find . ! -user redis -exec chown redis {} +
        exec setpriv --reuid redis --regid redis --clear-groups "$0" "$@"
    fi
    exec "$@"
    """,
)
POSTGRES = Image(
    "postgres:latest",
    f"""
    groupadd --system --gid 999 postgres && useradd --system --gid 999 --uid 999 --home-dir /var/lib/postgresql postgres
    mkdir /etc/postgresql-common && echo 'create_main_cluster = false' >/etc/postgresql-common/createcluster.conf
    {chroot.install("postgresql-17", "gosu")}
    install -d -o postgres -g postgres -m 1777 /var/lib/postgresql/data
    """,
    {"Cmd": ["postgres"], "Volumes": {"/var/lib/postgresql/data": {}}, "StopSignal": "SIGINT"},
    """
    if [ "$1" = postgres ] && [ "$(id -u)" = 0 ]; then
        mkdir -p "$PGDATA" /var/run/postgresql && chmod 700 "$PGDATA"
        find "$PGDATA" /var/run/postgresql ! -user postgres -exec chown postgres {} +
        exec gosu postgres "$0" "$@"
    fi
    if [ "$1" = postgres ] && [ ! -s "$PGDATA/PG_VERSION" ]; then
        initdb --no-sync --username postgres --pwfile <(echo "$POSTGRES_PASSWORD")
        echo 'host all all all scram-sha-256' >>"$PGDATA/pg_hba.conf"
        printf "listen_addresses = '*'\\njit = off\\n" >>"$PGDATA/postgresql.conf"
    fi
    exec "$@"
    """,
    [_PATH.replace("=", "=/usr/lib/postgresql/17/bin:"), "PGDATA=/var/lib/postgresql/data"],
)
#: The base of our Dockerfile, with the packages that it would otherwise fetch.
PYTHON = Image(
    "python:3.14-slim",
    chroot.install(
        *("iproute2", "iptables", "conntrack", "mount", "ca-certificates", "curl", "nano"),
        *("redis-server", "mariadb-server-core", "mariadb-client-core"),
    ),
    {"Cmd": ["python3"]},
)
IMAGES = (NGINX, REDIS, POSTGRES, PYTHON)


def hub_directory(architecture: Architecture) -> Path:
    wanted = [image for image in IMAGES if image.name in architecture.images]
    recipe = repr((wanted, _OMITTED, _PLATFORMS))
    return chroot.cached(f"images-{architecture.name}", recipe, partial(_build_all, wanted, architecture.name))


def _build_all(wanted: list[Image], architecture: str, hub: Path) -> None:
    root = chroot.minimal_root(architecture)
    (hub / "blobs").mkdir()
    with tempfile.TemporaryDirectory(dir=chroot.CACHE) as name:
        scratch = Path(name)
        (scratch / "empty").mkdir()
        debian, empty = _layer(hub, root), _layer(hub, scratch / "empty")
        for image in wanted:
            packages = scratch / image.name.partition(":")[0]
            chroot.run_in(root, f"apt-get update -qq\n{image.script}", upper=packages)
            if image is PYTHON:
                chroot.add_python(packages, architecture, "python3")
            # Build steps that change nothing all yield the same layer, and official images repeat it.
            layers = [debian, empty, _layer(hub, packages), empty]
            config = {"Env": image.environment or [_PATH], **image.config}
            if image.entrypoint:
                script = packages.with_suffix(".entrypoint") / "usr/local/bin/docker-entrypoint.sh"
                script.parent.mkdir(parents=True)
                script.write_text(f"#!/bin/bash\nset -e\n{image.entrypoint}\n")
                script.chmod(0o755)
                layers.append(_layer(hub, script.parents[3]))
                config["Entrypoint"] = [script.name]
            _publish(hub, image.name, architecture, config, layers)


def _layer(hub: Path, directory: Path) -> Layer:
    """Store a directory as a layer."""
    with tempfile.NamedTemporaryFile(dir=hub) as archive:
        for path in chroot.call("find", directory, "-type", "c", "-not", "-path", "*/dev/*").splitlines():
            whiteout = Path(path)  # overlayfs marks a deletion with a character device
            whiteout.unlink()
            whiteout.with_name(f".wh.{whiteout.name}").touch()
        excludes = [f"--exclude={pattern}" for pattern in _OMITTED]
        chroot.call("tar", "-c", "-f", archive.name, "--numeric-owner", *excludes, "-C", directory, ".")
        content = archive.read()
    return _digest(content), _blob(hub, f"{_OCI}.layer.v1.tar+gzip", gzip.compress(content, 1, mtime=0))


def _publish(hub: Path, name: str, architecture: str, config: dict[str, object], layers: list[Layer]) -> None:
    """Write an index of several platforms. The images of the other architectures have only the last layer."""

    def document(kind: str, **content: object) -> dict[str, object]:
        media_type = f"{_OCI}.{kind}.v1+json"
        return _blob(hub, media_type, json.dumps({"schemaVersion": 2, "mediaType": media_type, **content}).encode())

    def manifest(platform: dict[str, str]) -> dict[str, object]:
        own = layers if platform["architecture"] == architecture else layers[-1:]
        rootfs = {"type": "layers", "diff_ids": [diff_id for diff_id, _ in own]}
        content = json.dumps({**platform, "config": config, "rootfs": rootfs}).encode()
        described = _blob(hub, f"{_OCI}.config.v1+json", content)
        descriptors = [descriptor for _, descriptor in own]
        return document("manifest", config=described, layers=descriptors) | {"platform": platform}

    index = document("index", manifests=[manifest(platform) for platform in _PLATFORMS])
    tag = hub / "tags/library" / name.replace(":", "/")
    tag.parent.mkdir(parents=True)
    shutil.copy(hub / "blobs" / str(index["digest"]), tag)


def _blob(hub: Path, media_type: str, content: bytes) -> dict[str, object]:
    digest = _digest(content)
    (hub / "blobs" / digest).write_bytes(content)
    return {"mediaType": media_type, "digest": digest, "size": len(content)}


def _digest(content: bytes) -> str:
    return f"sha256:{hashlib.sha256(content).hexdigest()}"
