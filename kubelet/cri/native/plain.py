"""Decides which of the machine's files a container may use if it is a plain process, without a root of its own.

It may read what the host image has, and write to a private folder. The shim enforces that with Landlock.
"""

import os
from collections.abc import Iterator, Sequence
from functools import lru_cache
from pathlib import Path

from minik8s.kubelet.cri.native import survey
from minik8s.kubelet.cri.shim import landlock, private
from minik8s.kubelet.images import host

_KERNEL = ("/proc", "/sys")
_DEVICES = ("/dev/null", "/dev/zero", "/dev/full", "/dev/random", "/dev/urandom", "/dev/tty")
#: Patterns of further files in /etc. A container gets the first three from its pod. Programs do without the others
#: where those are missing, but complain or fail if they exist and cannot be read.
_FURTHER_IN_ETC = (
    *("hostname", "hosts", "resolv.conf"),
    *("apache*/mime.types", "bash.bashrc", "httpd/**/mime.types", "inputrc", "python3*/sitecustomize.py"),
)


def private_folder(directory: str) -> str:
    """Return the folder of the container with this state directory. It counts as the writable layer."""
    return f"{directory}/upper"


def working_directory(requested: str, folder: str) -> str:
    """Return where a container starts: in the private ``folder``, unless it requests a directory of the image."""
    path = Path(os.path.normpath("/" + requested.lstrip("/")))
    shown = (*(f"/{name}" for name in host.PROGRAMS), *_KERNEL, "/etc")
    is_root = bool(requested) and path == Path("/")
    if is_root or (any(map(path.is_relative_to, shown)) and os.path.isdir(path)):
        return str(path)
    return str(Path(folder, path.relative_to("/")))


def rules(directory: str, state_directory: str, hide: Sequence[str], *, readonly: bool) -> list[tuple[str, int]]:
    """Return the launch spec's ``landlock`` for the container in ``directory``. The first call may take seconds.

    ``hide`` names directories that the host image leaves out, as it does the private files among the programs.
    """
    if not landlock.is_available():
        return []
    roots = host.programs()
    own = private.users_own(roots)
    listings = host.listings_directory(state_directory)
    hidden = {*hide, *(private.find_for_user(own, listings) if os.geteuid() else private.find_afresh(own))}
    hidden.update(survey.private_paths(roots, state_directory))
    parents = {str(parent) for path in hidden for parent in Path(path).parents}
    programs = [part for root in roots for part in _without(root, hidden, parents)]
    return [
        *((path, landlock.LIST) for path in roots),
        *((path, landlock.READ) for path in (*programs, *_KERNEL)),
        *_rules_for_etc(host.fingerprint()),
        *((path, landlock.WRITE) for path in _DEVICES),
        (private_folder(directory), landlock.READ if readonly else landlock.WRITE),
    ]


def _without(path: str, hidden: set[str], parents: set[str]) -> Iterator[str]:
    """Yield the largest parts of ``path`` that hold nothing hidden: a rule cannot have exceptions."""
    if path in hidden:
        return
    if path not in parents:
        yield path
    elif os.access(path, os.R_OK):
        for child in list(os.scandir(path)):
            if not child.is_symlink():
                yield from _without(child.path, hidden, parents)


@lru_cache(1)
def _rules_for_etc(_fingerprint: str) -> list[tuple[str, int]]:
    """Return a rule for each file, since the image has only those of a directory that every user may read."""
    entries = {f"/{name}": entry for name, entry in host.contents().items() if name.startswith("etc/")}
    found = [(path, landlock.READ) for path, entry in entries.items() if entry.data is not None]
    found += [(path, landlock.LIST) for path, entry in entries.items() if entry.data is None and not entry.link]
    return found + [(str(path), landlock.READ) for pattern in _FURTHER_IN_ETC for path in Path("/etc").glob(pattern)]
