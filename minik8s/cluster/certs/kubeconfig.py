"""Writes a kubeconfig for each identity of a cluster, and merges the administrator's into the user's own on request."""

import base64
import os
import re
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

from minik8s.cluster import ClusterError
from minik8s.cluster.home import Home, write
from minik8s.componentbase import statefile

if TYPE_CHECKING:
    from minik8s.cluster.certs.certificates import Pki  # imports the large cryptography library


@dataclass(frozen=True)
class Access:
    """The parameters for writing one kubeconfig: cluster name, server URL, user name and client certificate name.

    As in kind, its entries are named after the cluster, so that several clusters can share a file.
    """

    cluster: str
    server: str
    user: str
    certificate: str


def render(access: Access, pki: "Pki", *, embedded: bool = True) -> dict[str, Any]:
    """Build a kubeconfig. With its client certificate ``embedded`` instead of named, it can be copied elsewhere."""

    def encoded(path: Path) -> str:
        return base64.b64encode(path.read_bytes()).decode()

    files = {"client-certificate": pki.certificate(access.certificate), "client-key": pki.key(access.certificate)}
    if embedded:
        credentials = {f"{field}-data": encoded(path) for field, path in files.items()}
    else:
        credentials = {field: str(path) for field, path in files.items()}
    name = f"mk8s-{access.cluster}"
    user = f"{access.user}@{name}"
    return {
        "apiVersion": "v1",
        "kind": "Config",
        "preferences": {},
        "current-context": name,
        "clusters": [
            {
                "name": name,
                "cluster": {
                    "server": access.server,
                    "certificate-authority-data": encoded(pki.certificate("ca")),
                },
            }
        ],
        "users": [{"name": user, "user": credentials}],
        "contexts": [{"name": name, "context": {"cluster": name, "user": user}}],
    }


def save(path: Path, content: dict[str, Any]) -> None:
    """Write a kubeconfig if it changed. It is written as JSON, which is valid YAML and much faster to produce."""
    import orjson

    encoded = orjson.dumps(content, option=orjson.OPT_INDENT_2) + b"\n"
    try:
        if path.read_bytes() == encoded:
            return
    except FileNotFoundError:
        pass
    write(path, encoded)


def user_file() -> Path:
    """Return the kubeconfig that kubectl writes to: the first file of ``$KUBECONFIG``, else ``~/.kube/config``."""
    listed = [file for file in os.environ.get("KUBECONFIG", "").split(os.pathsep) if file]
    return Path(listed[0] if listed else os.path.expanduser("~/.kube/config"))


def merge(target: Path, content: dict[str, Any]) -> None:
    """Add this cluster to the kubeconfig ``target`` and make it the current context, keeping all other entries."""
    document = _read(target)
    for section in ("clusters", "users", "contexts"):
        ours = {entry["name"] for entry in content[section]}
        document[section] = [e for e in document.get(section) or [] if e.get("name") not in ours] + content[section]
    document["current-context"] = content["current-context"]
    _write_yaml(target, document)


def renew(home: Home, content: dict[str, Any]) -> None:
    """Save the administrator's kubeconfig, and update the credentials that ``--merge-kubeconfig`` copied into the
    user's files.
    """
    before = _credentials(home.kubeconfig.read_bytes()) if home.kubeconfig.exists() else []
    save(home.kubeconfig, content)
    changed = [
        pair for pair in zip(before, _credentials(home.kubeconfig.read_bytes()), strict=False) if len(set(pair)) > 1
    ]
    for file in _user_files() if changed else ():
        text = renewed = file.read_bytes()
        for old, new in changed:
            renewed = renewed.replace(old, new)
        if renewed != text:
            statefile.write(file.resolve(), renewed)


def _credentials(content: bytes) -> list[bytes]:
    """Extract the base64 certificates and key, in order, from a kubeconfig that :func:`save` wrote."""
    return re.findall(rb'-data": "([^"]+)"', content)


def _user_files() -> set[Path]:
    return {file for file in (user_file(), Path("~/.kube/config").expanduser()) if file.is_file()}


def forget(home: Home) -> None:
    """Remove a purged cluster's entries from the user's kubeconfig files, undoing ``--merge-kubeconfig``."""
    import orjson

    try:
        [ours] = orjson.loads(home.kubeconfig.read_bytes())["clusters"]
    except (OSError, ValueError, KeyError):  # the kubeconfig was never written
        return
    for file in _user_files():
        if ours["name"] in file.read_text(errors="replace"):
            unmerge(file, ours)


def unmerge(target: Path, ours: dict[str, Any]) -> None:
    """Remove the cluster entry ``ours``, with its context and users, from the kubeconfig file ``target``.

    Nothing is removed if the file's entry has the same name but different content.
    """
    document, name = _read(target), ours["name"]
    if ours not in (document.get("clusters") or []):
        return
    for section in ("clusters", "contexts"):
        document[section] = [e for e in document.get(section) or [] if e.get("name") != name]
    document["users"] = [e for e in document.get("users") or [] if not str(e.get("name")).endswith(f"@{name}")]
    if document.get("current-context") == name:
        document["current-context"] = ""
    _write_yaml(target, document)


def _read(path: Path) -> dict[str, Any]:
    from minik8s.componentbase import kubeconfigfile

    if not path.exists():
        return {"apiVersion": "v1", "kind": "Config", "preferences": {}}
    try:
        return kubeconfigfile.read(str(path))
    except kubeconfigfile.ConfigError as error:
        raise ClusterError(f"{error}; nothing was merged into it") from None


def _write_yaml(path: Path, document: dict[str, Any]) -> None:
    from minik8s.componentbase import yamlwriter

    path = path.resolve()  # keep a symlink intact
    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    statefile.write(path, yamlwriter.dump(document, sort_keys=False).encode())
