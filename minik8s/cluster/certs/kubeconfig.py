"""Writes a kubeconfig for each identity of a cluster, and merges the administrator's into the user's own on request."""

import base64
import contextlib
import logging
import os
import re
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

import orjson

from minik8s.cluster import ClusterError
from minik8s.cluster.state.home import OWN_KUBECONFIG, Home, write
from minik8s.cluster.state.spec import Spec
from minik8s.componentbase.host import statefile

if TYPE_CHECKING:
    from minik8s.cluster.certs.certificates import Pki  # imports the large cryptography library

log = logging.getLogger(__name__)

#: Section -> the key of an entry's fields, and the fields that cannot stay beside the ones that we set.
_SUPERSEDED = {
    "clusters": ("cluster", ("certificate-authority", "insecure-skip-tls-verify")),
    "users": ("user", ("client-certificate", "client-key")),
}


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
    if not _holds(path, content):
        write(path, _encode(content))


def _encode(content: dict[str, Any]) -> bytes:
    return orjson.dumps(content, option=orjson.OPT_INDENT_2) + b"\n"


def _holds(path: Path, content: dict[str, Any]) -> bool:
    try:
        return path.read_bytes() == _encode(content)
    except FileNotFoundError:
        return False


def update(path: Path, content: dict[str, Any], former_name: str = "") -> None:
    """Write a kubeconfig that the user may have changed: set only the server and credentials of our own entries.

    The entries of the cluster ``former_name`` are removed. A file that is no kubeconfig is kept as ``NAME.damaged``.
    """
    if not path.exists() or _holds(path, content):
        save(path, content)
        return
    from minik8s.componentbase.auth import kubeconfigfile

    try:
        document = kubeconfigfile.read(str(path))
    except kubeconfigfile.InvalidConfig as error:
        aside = path.with_name(f"{path.name}.damaged")
        statefile.write(aside, path.read_bytes())
        log.warning("%s; wrote a new one, and kept the old one as %s", error, aside)
        document = {}
    except kubeconfigfile.ConfigError as error:
        raise ClusterError(str(error)) from None
    updated = _with_entries(_without_entries(document, former_name) if former_name else document, content)
    if updated == document:
        return
    if updated == content and not path.is_symlink():
        save(path, content)
    else:
        _write_yaml(path, updated)


def _with_entries(document: dict[str, Any], content: dict[str, Any]) -> dict[str, Any]:
    """Return ``document`` with the entries of ``content``. Existing contexts and the current one stay as they are."""
    updated = dict(document or content)
    updated["current-context"] = document.get("current-context") or content["current-context"]
    for section in ("clusters", "users", "contexts"):
        entries = {entry["name"]: entry for entry in document.get(section) or []}
        for entry_to_set in content[section]:
            existing = entries.setdefault(entry_to_set["name"], entry_to_set)
            if section in _SUPERSEDED:
                key, superseded = _SUPERSEDED[section]
                other_fields = {field: value for field, value in existing[key].items() if field not in superseded}
                entries[entry_to_set["name"]] = {**existing, key: other_fields | entry_to_set[key]}
        updated[section] = list(entries.values())
    return updated


def _without_entries(document: dict[str, Any], name: str) -> dict[str, Any]:
    """Return ``document`` without the cluster ``name``, its context and its users."""
    updated = dict(document)
    for section in ("clusters", "contexts"):
        updated[section] = [entry for entry in document.get(section) or [] if entry["name"] != name]
    updated["users"] = [entry for entry in document.get("users") or [] if not entry["name"].endswith(f"@{name}")]
    if document.get("current-context") == name:
        updated["current-context"] = ""
    return updated


def user_file() -> Path:
    """Return the kubeconfig that kubectl writes to: the first file of ``$KUBECONFIG``, else ``~/.kube/config``."""
    listed = [file for file in os.environ.get("KUBECONFIG", "").split(os.pathsep) if file]
    return Path(listed[0] if listed else os.path.expanduser("~/.kube/config"))


def merge(target: Path, content: dict[str, Any]) -> None:
    """Add this cluster to the kubeconfig ``target`` and make it the current context, keeping all other entries."""
    document = _with_entries(_read(target), content)
    document["current-context"] = content["current-context"]
    _write_yaml(target, document)


def renew(home: Home, content: dict[str, Any]) -> None:
    """Write the administrator's kubeconfigs, and update the credentials that ``--merge-kubeconfig`` copied into the
    user's files.
    """
    before = _credentials(home.own_kubeconfig.read_bytes()) if home.own_kubeconfig.exists() else []
    # In a copy under another name, the original's entries would lead to the original.
    previous_name = _own_cluster(home).get("name", "")
    update(home.kubeconfig, content, "" if previous_name == content["current-context"] else previous_name)
    save(home.kubeconfigs / OWN_KUBECONFIG, content)
    after = _credentials(_encode(content))
    changed = [(old, new) for old, new in zip(before, after, strict=False) if old != new]
    if not changed:
        return
    for file in _user_files():
        text = file.read_bytes()
        renewed = text
        for old, new in changed:
            renewed = renewed.replace(old, new)
        if renewed != text:
            statefile.write(file.resolve(), renewed)


def _credentials(content: bytes) -> list[bytes]:
    """Extract the base64 certificates and key, in order, from a kubeconfig that :func:`save` wrote."""
    return re.findall(rb'-data": "([^"]+)"', content)


def _user_files() -> set[Path]:
    return {file for file in (user_file(), Path("~/.kube/config").expanduser()) if file.is_file()}


def _own_cluster(home: Home) -> dict[str, Any]:
    """Return the cluster entry that was last written for ``home``; empty if there is none."""
    try:
        [entry] = orjson.loads(home.own_kubeconfig.read_bytes())["clusters"]
    except (OSError, ValueError, KeyError, TypeError):
        return {}
    return dict(entry)


def forget(home: Home) -> None:
    """Remove a purged cluster's entries from the user's kubeconfig files, undoing ``--merge-kubeconfig``."""
    entry = _own_cluster(home)
    if not entry:
        return
    for file in _user_files():
        is_purged_too = file.resolve().is_relative_to(home.path.resolve())
        if not is_purged_too and entry["name"] in file.read_text(errors="replace"):
            unmerge(file, entry)
            with contextlib.suppress(ClusterError, OSError, KeyError):  # merged before there was an API load balancer
                unmerge(file, {**entry, "cluster": {**entry["cluster"], "server": Spec.load(home).api_url()}})


def unmerge(target: Path, ours: dict[str, Any]) -> None:
    """Remove the cluster entry ``ours``, with its context and users, from the kubeconfig file ``target``.

    Nothing is removed if the file's entry has the same name but another server or CA.
    """
    document = _read(target)
    for entry in document.get("clusters") or []:
        has_our_fields = ours["cluster"].items() <= entry["cluster"].items()
        if entry["name"] == ours["name"] and has_our_fields:
            _write_yaml(target, _without_entries(document, ours["name"]))


def _read(path: Path) -> dict[str, Any]:
    from minik8s.componentbase.auth import kubeconfigfile

    if not path.exists():
        return {"apiVersion": "v1", "kind": "Config", "preferences": {}}
    try:
        return kubeconfigfile.read(str(path))
    except kubeconfigfile.ConfigError as error:
        raise ClusterError(f"{error}; nothing was merged into it") from None


def _write_yaml(path: Path, document: dict[str, Any]) -> None:
    from minik8s.componentbase.formats import yamlwriter

    path = path.resolve()  # keep a symlink intact
    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    statefile.write(path, yamlwriter.dump(document, sort_keys=False).encode())
