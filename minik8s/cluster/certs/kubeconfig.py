"""Writes a kubeconfig for each identity of a cluster, and merges the administrator's into the user's own on request."""

import base64
import contextlib
import copy
import itertools
import logging
import os
import re
import shlex
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

import orjson

from minik8s.cluster import ClusterError
from minik8s.cluster.state.home import OWN_KUBECONFIG, Home, write
from minik8s.cluster.state.origin import NO_SERVER
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.target import leads_to_other
from minik8s.kubeclient.config import kubeconfigfile
from minik8s.kubeclient.config.environment import kubeconfig_of
from minik8s.util.host import statefile, userfile

if TYPE_CHECKING:
    from minik8s.cluster.certs.certificates import Pki  # imports the large cryptography library

log = logging.getLogger(__name__)

#: The names under which we merge a cluster.
_ENTRY_NAME = re.compile(r"\b(?:mk8s|kind)-[\w.-]+")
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


def render(access: Access, pki: Pki, *, embedded: bool = True) -> dict[str, Any]:
    """Build a kubeconfig. With its client certificate ``embedded`` instead of named, it can be copied elsewhere."""

    def encoded(path: Path) -> str:
        return base64.b64encode(path.read_bytes()).decode()

    files = {"client-certificate": pki.certificate(access.certificate), "client-key": pki.key(access.certificate)}
    if embedded:
        credentials = {f"{field}-data": encoded(path) for field, path in files.items()}
    else:
        credentials = {field: str(path) for field, path in files.items()}
    name = f"mk8s-{access.cluster}"
    cluster = {"server": access.server, "certificate-authority-data": encoded(pki.certificate("ca"))}
    header = {"apiVersion": "v1", "kind": "Config", "preferences": {}}
    return header | kubeconfig_of(name, cluster, credentials, f"{access.user}@{name}")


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
    if _holds(path, content):
        return
    if not os.path.lexists(path):
        save(path, content)
        return
    with userfile.locked(path):
        try:
            document = kubeconfigfile.read(str(path)) if path.exists() else {}
        except kubeconfigfile.InvalidConfig as error:
            aside = path.with_name(f"{path.name}.damaged")
            statefile.write(aside, path.read_bytes())
            log.warning("%s; wrote a new one, and kept the old one as %s", error, aside)
            document = {}
        except kubeconfigfile.ConfigError as error:
            raise ClusterError(str(error)) from None
        remaining = _without_entries(document, former_name) if former_name else document
        updated = _with_entries(_reconnected(remaining, content["clusters"][0]), content)
        if updated == document:
            return
        if updated == content and not path.is_symlink():
            userfile.write(path, _encode(content))
        else:
            _write_yaml(path, updated)


def disconnect(home: Home) -> None:
    """Make the administrator's kubeconfigs of a restored, copied or moved cluster lead nowhere, until :func:`update`.

    The entries stay, because without them kubectl would go on to another file's context. The files are replaced, since
    those of ``cp -al`` are the original's too.
    """
    ours = _own_cluster(home)
    if not ours:
        return
    for path in (home.kubeconfig, home.path / "kubeconfig-remote", home.kubeconfigs / OWN_KUBECONFIG):
        try:
            document = kubeconfigfile.read(str(path))
        except kubeconfigfile.ConfigError:  # a missing or damaged file leads nowhere
            continue
        for entry in document.get("clusters") or []:
            if entry["name"] == ours["name"] or entry["cluster"].get("server") == ours["cluster"]["server"]:
                entry["cluster"]["server"] = NO_SERVER
        if path.is_symlink():
            with _editing():
                _write_yaml(path, document)
        else:
            statefile.write(path, _encode(document))


def _reconnected(document: dict[str, Any], ours: dict[str, Any]) -> dict[str, Any]:
    """Return ``document`` with our server in the entries that :func:`disconnect` changed, except the original's own."""
    updated = copy.deepcopy(document)
    for entry in updated.get("clusters") or []:
        if entry["cluster"].get("server") == NO_SERVER:
            entry["cluster"]["server"] = ours["cluster"]["server"]
            if entry["name"].startswith("mk8s-") and entry["name"] != ours["name"]:
                updated = _without_entries(updated, entry["name"])
    return updated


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
    users = document.get("users") or []  # ours are USER@NAME, and kind's is NAME
    updated["users"] = [entry for entry in users if entry["name"].rpartition("@")[2] != name]
    if document.get("current-context") == name:
        updated["current-context"] = ""
    return updated


def user_file() -> Path:
    """Return the kubeconfig that kubectl writes to: the first file of ``$KUBECONFIG``, else ``~/.kube/config``."""
    listed = [file for file in os.environ.get("KUBECONFIG", "").split(os.pathsep) if file]
    return Path(listed[0] if listed else os.path.expanduser("~/.kube/config"))


def merge(target: Path, content: dict[str, Any]) -> None:
    """Add this cluster to the kubeconfig ``target`` and make it the current context, keeping all other entries."""
    target.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    with _editing(target):
        document = _read(target)
        _require_own_entry(target, document, content["clusters"][0])
        document = _with_entries(document, content)
        document["current-context"] = content["current-context"]
        _write_yaml(target, document)


def _require_own_entry(path: Path, document: dict[str, Any], ours: dict[str, Any]) -> None:
    """Raise ClusterError if a kubeconfig has another cluster under our name, as of another machine.

    An entry with our address is that of a deleted predecessor, and one with our CA is ours at a former address.
    """
    for entry in document.get("clusters") or []:
        theirs = entry["cluster"]
        shared = [
            key for key in ("server", "certificate-authority-data") if theirs.get(key) == ours["cluster"].get(key)
        ]
        if entry["name"] == ours["name"] and not shared:
            raise ClusterError(
                f"{ours['name']} in {path} is another cluster, at {theirs.get('server')}, so this one was not merged. "
                f"To replace it, first run: mk8s config delete-cluster {ours['name']} "
                f"--kubeconfig {shlex.quote(str(path))}"
            )


def reset(home: Home) -> None:
    """Undo all changes to our entries in the cluster's kubeconfig, and select its context. Other entries stay."""
    content = orjson.loads(home.own_kubeconfig.read_bytes())
    with _editing():
        update(home.kubeconfig, content, content["current-context"])
    if not _holds(home.kubeconfig, content):
        merge(home.kubeconfig, content)


def renew(home: Home, content: dict[str, Any]) -> None:
    """Write the administrator's kubeconfigs, and update the credentials that ``--merge-kubeconfig`` copied into the
    user's files.
    """
    # In a copy under another name, the original's entries would lead to the original.
    previous_name = _own_cluster(home).get("name", "")
    before = credentials_in(home.own_kubeconfig.read_bytes()) if previous_name else []
    with _editing():
        update(home.kubeconfig, content, "" if previous_name == content["current-context"] else previous_name)
    save(home.kubeconfigs / OWN_KUBECONFIG, content)
    changed = [(old, new) for old, new in zip(before, credentials_in(_encode(content)), strict=False) if old != new]
    for file in _user_files() if changed else ():
        try:
            _renew_merged(file, changed, home)
        except userfile.EditError as error:
            log.warning("%s; to renew its credentials afterwards, run up with --merge-kubeconfig", error)


def _renew_merged(file: Path, changed: list[tuple[bytes, bytes]], home: Home) -> None:
    """Replace credentials in a user's kubeconfig, except in the entries of our original or copy, which has the same."""
    old = [value.decode() for value, _ in changed]
    if not any(value in file.read_text(errors="replace") for value in old):
        return
    with userfile.locked(file):
        try:
            document = kubeconfigfile.read(str(file))
        except kubeconfigfile.ConfigError:  # its text can still be renewed
            document = {}
        clusters = document.get("clusters") or []
        others = [entry for entry in clusters if leads_to_other(entry["cluster"], str(home.path))]
        names = [entry["name"] for entry in others]
        contexts = [entry["context"] for entry in document.get("contexts") or []]
        users = [context.get("user") for context in contexts if context.get("cluster") in names]
        others += [entry for entry in document.get("users") or [] if entry["name"] in users]
        if not any(value in str(others) for value in old):
            userfile.substitute(file, changed)
            return
        new = {before.decode(): after.decode() for before, after in changed}
        updated = copy.deepcopy(document)
        for section, (key, _) in _SUPERSEDED.items():
            for fields in (entry[key] for entry in updated.get(section) or [] if entry not in others):
                fields.update({field: new[value] for field, value in fields.items() if value in old})
        if updated != document:
            _write_yaml(file, updated)


def credentials_in(content: bytes) -> list[bytes]:
    """Extract the base64 certificates and key, in order, from a kubeconfig that :func:`save` wrote."""
    return re.findall(rb'-data": "([^"]+)"', content)


def _user_files() -> set[Path]:
    """Return the files into which a cluster may have been merged. One that we cannot read is not among them."""
    files = (user_file(), Path("~/.kube/config").expanduser())
    return {file for file in files if os.path.isfile(file) and os.access(file, os.R_OK, effective_ids=True)}


def _own_cluster(home: Home) -> dict[str, Any]:
    """Return the cluster entry that was last written for ``home``; empty if there is none."""
    try:
        [entry] = orjson.loads(home.own_kubeconfig.read_bytes())["clusters"]
    except OSError, ValueError, KeyError, TypeError:
        return {}
    return dict(entry) if str(entry.get("name")).startswith("mk8s-") else {}


def forget(home: Home) -> None:
    """Remove a purged cluster's entries from the user's kubeconfig files, as ``--merge-kubeconfig`` and kind add them.

    A file that cannot be edited stays as it is, with a warning.
    """
    entry = _own_cluster(home)
    if not entry or entry["cluster"]["server"] == NO_SERVER:  # then the merged entries are its original's
        return
    servers = {entry["cluster"]["server"]}
    with contextlib.suppress(ClusterError, OSError, KeyError):  # a damaged cluster is purged too
        servers.add(Spec.load(home).api_url())  # it may have been merged before there was an API load balancer
    for file in _user_files():
        text = file.read_text(errors="replace")
        is_purged_too = file.resolve().is_relative_to(home.path.resolve())
        if is_purged_too or not (entry["name"] in text or entry["cluster"]["certificate-authority-data"] in text):
            continue
        try:
            # Its CA and its port identify the cluster, which may have had another name when it was merged.
            for name, server in itertools.product(set(_ENTRY_NAME.findall(text)), servers):
                unmerge(file, {"name": name, "cluster": entry["cluster"] | {"server": server}})
        except (ClusterError, OSError) as error:
            log.warning("%s stays in %s: %s", entry["name"], file, error)


def release_added(home: Home) -> list[str]:
    """Before a purge, return the names of the cluster's kubeconfigs for which :func:`release` is true."""
    names = ("kubeconfig", "kubeconfig-remote", "kubeconfig.damaged", "kubeconfig-remote.damaged")
    return [name for name in names if release(home, home.path / name)]


def release(home: Home, file: Path) -> bool:
    """Return whether somebody added a cluster or a user to one of the cluster's kubeconfigs, which then must stay.

    Our own entries are removed from such a file. One that cannot be parsed counts if it may hold others.
    """
    ours = {f"mk8s-{home.name}", _own_cluster(home).get("name", "")} - {""}
    if file.is_symlink() or not file.is_file():  # what is behind a link stays anyway
        return False
    try:
        if not _others(file, ours):
            return False
        with userfile.locked(file):
            _write_yaml(file, _others(file, ours))
    except ClusterError:
        return _may_hold_others(file.read_text(errors="replace"), ours)
    except OSError as error:
        log.warning("the cluster's entries stay in %s: %s", file, error)
    return True


def _may_hold_others(damaged: str, ours: set[str]) -> bool:
    """Return whether a damaged kubeconfig has a name, or a kind of credential, that we do not write."""
    own_names = [*ours, *(f"admin@{name}" for name in ours)]
    names = re.findall(r"\bname\W+([\w@.-]+)", damaged)
    has_other_name = any(not any(own.startswith(name) for own in own_names) for name in names)  # it may be cut off
    return has_other_name or re.search(r"\b(token|tokenFile|password|exec|auth-provider)\"?:", damaged) is not None


def _others(path: Path, ours: set[str]) -> dict[str, Any]:
    """Return a kubeconfig without the entries of the clusters ``ours``; empty if no cluster or user is left."""
    document = _read(path)
    for name in ours:
        document = _without_entries(document, name)
    return document if document["clusters"] or document["users"] else {}


def unmerge(target: Path, ours: dict[str, Any]) -> None:
    """Remove the cluster entry ``ours``, with its context and users, from the kubeconfig file ``target``.

    Nothing is removed if the file's entry has the same name but another server or CA.
    """
    with _editing(target):
        document = _read(target)
        for entry in document.get("clusters") or []:
            has_our_fields = ours["cluster"].items() <= entry["cluster"].items()
            if entry["name"] == ours["name"] and has_our_fields:
                _write_yaml(target, _without_entries(document, ours["name"]))


@contextlib.contextmanager
def _editing(*paths: Path) -> Iterator[None]:
    """Hold the locks of these files, and turn a refused edit within the block into a ClusterError."""
    try:
        with userfile.locked(*paths):
            yield
    except userfile.EditError as error:
        raise ClusterError(str(error)) from None


def _read(path: Path) -> dict[str, Any]:
    if not path.exists():
        return {"apiVersion": "v1", "kind": "Config", "preferences": {}}
    try:
        return kubeconfigfile.read(str(path))
    except kubeconfigfile.ConfigError as error:
        raise ClusterError(f"{error}; nothing was merged into it") from None


def _write_yaml(path: Path, document: dict[str, Any]) -> None:
    from minik8s.util.formats import yamlwriter  # noqa: PLC0415

    userfile.write(path, yamlwriter.dump(document, sort_keys=False).encode())
