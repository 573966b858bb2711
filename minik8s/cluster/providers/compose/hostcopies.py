"""Brings renewed credentials to the kubeconfigs of a cluster of ``mk8s up --provider compose``.

Such a cluster has no process on the host. So ``up`` records in the project which files may hold which credentials, and
``admin`` runs this module as a program for each file, in a container that mounts the file's directory.
"""

import base64
import socket
import sys
from http import HTTPStatus
from pathlib import Path

import orjson
from docker.errors import APIError

from minik8s.cluster.certs import kubeconfig
from minik8s.cluster.providers.compose.containers import engine, run_once
from minik8s.cluster.state.home import Home
from minik8s.util.host import statefile, userfile

_RECORD = "credential-copies.json"
_MOUNT = "/mnt/host"


def record(project: Path, home: Home) -> None:
    """On the host, record the credentials that ``home`` has now, and the files into which they may have been merged."""
    merged = (kubeconfig.user_file(), Path("~/.kube/config").expanduser())
    # Our own is last, because the next `up` learns from it what the others still hold.
    files = (*merged, home.pki / "ca.crt", home.kubeconfig, home.own_kubeconfig)
    paths = list(dict.fromkeys(str(file.resolve()) for file in files))
    content = orjson.dumps({"files": paths, "credentials": _credentials(home.own_kubeconfig)})
    if not (project / _RECORD).exists() or (project / _RECORD).read_bytes() != content:
        statefile.write(project / _RECORD, content)


def is_outdated(project: Path, issued: Path) -> bool:
    """Return whether the host has other credentials than the kubeconfig ``issued``. A clone has no such copies."""
    return (project / _RECORD).exists() and _recorded(project)["credentials"] != _credentials(issued)


def renew(project: Path, issued: Path) -> None:
    """In ``admin``, give each recorded file the credentials of ``issued``. After an OSError, it can be repeated."""
    with engine() as api:
        admin = api.inspect_container(socket.gethostname())
        for file in map(Path, _recorded(project)["files"]):
            command = ["python", "-m", __name__, str(project), str(issued), f"{_MOUNT}/{file.name}"]
            mount = {"Type": "bind", "Source": str(file.parent), "Target": _MOUNT}
            host_config = {"VolumesFrom": [f"{admin['Id']}:ro"], "Mounts": [mount], "SecurityOpt": ["label:disable"]}
            try:
                run_once(api, admin["Config"]["Image"], command, host_config)
            except APIError as error:
                if error.status_code != HTTPStatus.BAD_REQUEST:  # such as a directory that does not exist
                    raise
                print(f"skipping {file}: {error.explanation}", flush=True)
    _replace_credentials(project, issued, project / _RECORD)


def _recorded(project: Path) -> dict[str, list[str]]:
    return dict(orjson.loads((project / _RECORD).read_bytes()))


def _credentials(file: Path) -> list[str]:
    return [encoded.decode() for encoded in kubeconfig.credentials_in(file.read_bytes())]


def _replace_credentials(project: Path, issued: Path, file: Path) -> None:
    """Replace the recorded credentials in ``file``, as base64 or as PEM. Its other text, owner and mode stay."""
    if file.is_symlink() or not file.is_file():
        return
    pairs = list(zip(_recorded(project)["credentials"], _credentials(issued), strict=True))
    encoded = [(old.encode(), new.encode()) for old, new in pairs]
    decoded = [(base64.b64decode(old), base64.b64decode(new)) for old, new in pairs]
    userfile.substitute(file, encoded + decoded)


if __name__ == "__main__":
    _replace_credentials(*map(Path, sys.argv[1:]))
