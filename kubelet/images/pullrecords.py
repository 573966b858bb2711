"""Records which pull secrets give access to a stored image. Upstream: ``pkg/kubelet/images/pullmanager``.

The policy is upstream's default, ``NeverVerifyPreloadedImages``. But nodes share their images here, so they share the
records too, and each fact is a file of its own, which needs no lock:

    pulled/<image id>/<repository>.<grant>   a pod with this grant may use the image under this repository's name
    pulling/<name>.<random>                  a pull with a secret has begun: its repository, and the images before it

Names are hashed. Only an image that came with a secret has a record. Any pod may use the others.
"""

import contextlib
import hashlib
import os
import time
from collections.abc import Collection, Iterable
from pathlib import Path
from typing import NamedTuple

import orjson

from minik8s.apimachinery.meta import Object
from minik8s.images import layout, references
from minik8s.kubelet.criapi import Image
from minik8s.kubelet.images.keyring import Credential
from minik8s.util.host import statefile, trees

#: The grant of all pods: the image is public, the node has a login for it, or the user has brought it.
EVERY_POD = "node"
_MAX_GRANTS = 100  # beyond this, only a pull adds one


class Intent(NamedTuple):
    """A pull that has begun. ``known`` has the ids of the images that were there before it."""

    file: Path
    known: frozenset[str]


def _hash(*parts: str) -> str:
    return hashlib.sha256(orjson.dumps(parts)).hexdigest()[:32]


def grants(secret: Object, credential: Credential) -> frozenset[str]:
    """Return what identifies a login: its content, which another secret may have, and its secret, which may change."""
    meta = secret.get("metadata") or {}
    identity = _hash("secret", meta.get("uid", ""), meta.get("namespace", ""), meta.get("name", ""))
    return frozenset({identity, _hash("login", credential["username"], credential["password"])})


def directory(store: str, engine: str) -> Path | None:
    """Return where the records of an ``engine``'s images are, or without one those of the native runtime's ``store``.

    An engine outlives clusters, so its records are in the user's home. Where there is none that lasts, as under
    Compose, they are in ``store`` too. Return None if that is empty.
    """
    base = os.environ.get("XDG_DATA_HOME", "")
    data = Path(base if os.path.isabs(base) else os.path.expanduser("~/.local/share"), "mk8s")
    if engine and data.is_absolute() and not os.environ.get("MK8S_CONTAINERIZED"):
        existing = next(path for path in (data, *data.parents) if os.path.exists(path))
        if existing.stat().st_uid == os.geteuid():  # sudo may have kept $HOME
            scheme, _, address = engine.removeprefix("docker+").partition("://")
            return data / layout.PULL_RECORDS / _hash(os.path.realpath(address) if scheme == "unix" else address)
    return Path(store, layout.PULL_RECORDS) if store else None


def _names(folder: Path) -> list[str] | None:
    try:
        return os.listdir(folder)
    except FileNotFoundError:
        return None


class PullRecords:
    """The records in ``root``, which need not exist. The methods raise OSError."""

    def __init__(self, root: Path) -> None:
        self._root = root
        self._pulled = root / "pulled"
        self._pulling = root / "pulling"

    def allows(self, name: str, image: Image, logins: Iterable[frozenset[str]]) -> bool:
        """Return whether a pod may use a stored image by this name. ``logins`` has the :func:`grants` of each of its.

        If one grant of a login is recorded, the other is added: access survives copying a secret and changing it.
        """
        is_arriving = self._is_arriving(image, name)  # first, since a record is written before its intent is removed
        recorded = _names(self._record(image.id))
        if recorded is None:
            return not is_arriving
        for login in (frozenset({EVERY_POD}), *logins):
            missing = {grant for grant in login if _file_name(name, grant) not in recorded}
            if missing != login:
                if missing and len(recorded) < _MAX_GRANTS:
                    with contextlib.suppress(OSError):  # a full disk must not stop a pod that has access
                        self._add(name, image, missing)
                return True
        return False

    def now(self) -> float:
        """Return the time by the clock of the records' files, which a test cannot move."""
        return time.time()

    def begin(self, name: str, stored: Collection[Image], listed_at: float) -> Intent:
        """Record that a pull with a secret begins, so that its image is never taken for one that the user has brought.

        ``stored`` has all images, as listed after the time ``listed_at``. The records of others are removed.
        """
        ids = {self._record(image.id).name for image in stored}
        for gone in set(_names(self._pulled) or ()) - ids:
            with contextlib.suppress(FileNotFoundError):  # another node was faster
                if (self._pulled / gone).stat().st_mtime < listed_at - 1:  # a file's time is coarse
                    trees.remove(self._pulled / gone)
        intents = self._intents()
        known = frozenset(image.id for image in stored if not _matches(intents, image, ""))
        self._root.mkdir(mode=0o700, parents=True, exist_ok=True)
        self._pulling.mkdir(exist_ok=True)
        file = self._pulling / f"{_hash(name)}.{os.urandom(8).hex()}"
        statefile.write(file, orjson.dumps([references.parse(name).name, sorted(known)]))
        return Intent(file, known)

    def finish(self, intent: Intent, name: str, image: Image, login: Collection[str]) -> None:
        """Record that a pull with these grants has succeeded. An image that every pod could use before stays so."""
        if image.id in intent.known and not self._record(image.id).exists():
            self.abandon(intent)
            return
        self._add(name, image, login)
        for file in self._pulling.glob(f"{_hash(name)}.*"):  # also those that a crash has left
            file.unlink(missing_ok=True)

    def abandon(self, intent: Intent) -> None:
        """Record that a pull has brought no image."""
        intent.file.unlink(missing_ok=True)

    def open_to_all(self, name: str, image: Image) -> None:
        """Let every pod use an image by this name."""
        if not self.allows(name, image, ()):
            self._add(name, image, [EVERY_POD])

    def _record(self, image_id: str) -> Path:
        return self._pulled / _hash(image_id)

    def _add(self, name: str, image: Image, login: Iterable[str]) -> None:
        record = self._record(image.id)
        record.mkdir(parents=True, exist_ok=True)
        for grant in login:
            (record / _file_name(name, grant)).touch()
        statefile.sync_all([record, self._pulled, self._root])

    def _is_arriving(self, image: Image, name: str) -> bool:
        return _matches(self._intents(), image, name)

    def _intents(self) -> list[tuple[str, list[str]]]:
        intents = []
        for name in _names(self._pulling) or ():
            with contextlib.suppress(FileNotFoundError, ValueError):  # it has ended, or has not begun yet
                repository, known = orjson.loads((self._pulling / name).read_bytes())
                intents.append((repository, known))
        return intents


def _file_name(name: str, grant: str) -> str:
    return f"{_hash(references.parse(name).name)}.{grant}"


def _matches(intents: list[tuple[str, list[str]]], image: Image, name: str) -> bool:
    """Return whether one of these pulls may have brought an image, which also goes by ``name``."""
    if not intents:
        return False
    parsed = map(references.try_parse, [name, *image.repo_tags, *image.repo_digests])
    repositories = {reference.name for reference in parsed if reference}
    return any(repository in repositories and image.id not in known for repository, known in intents)
