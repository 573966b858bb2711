"""Records and finds out which of the user's shared layers some cluster holds.

A cluster's image store holds a layer by a symlink to its entry. No single record of that survives all that users do
with a cluster's folder, so :func:`hold` makes three:

- ``leases/<layer>`` in the store is a hard link to the entry's ``lease``. It follows the folder wherever that is moved
  on one file system, and goes when it is deleted.
- ``stores/<key>`` in the shared directory is a symlink to the store. :func:`needed` reads that store and the clusters
  around it, and so finds copies, and renamed clusters on other file systems.
- ``held-by.<key>`` in the entry stands in for a store that cannot be read, as on a node with its own file system.
"""

import hashlib
import os
import re
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from minik8s.images import imagecache, layout
from minik8s.util.host import roots

_KEY = re.compile(r"[0-9a-f]{32}")


def _key(layers: Path) -> str:
    return hashlib.sha256(os.fsencode(layers)).hexdigest()[:32]


def _children(folder: Path) -> list[Path]:
    try:
        return [folder / name for name in os.listdir(folder)]
    except OSError:
        return []


def links(layers: Path) -> dict[Path, Path]:
    """Return the entry to which each symlink in a store's ``layers`` leads. Raises OSError if that cannot be read."""
    entries = {}
    with suppress(FileNotFoundError, NotADirectoryError), os.scandir(layers) as listing:
        for link in (Path(each.path) for each in listing if each.is_symlink()):
            with suppress(FileNotFoundError):
                entries[link] = link.readlink().parent
    return entries


def register(directory: Path, layers: Path) -> None:
    """Tell the shared ``directory`` about a store's ``layers``."""
    with suppress(FileExistsError):
        (directory / layout.STORES / _key(layers)).symlink_to(layers)


def hold(layers: Path) -> None:
    """Bring the records of a store in line with its symlinks, as far as they can be written."""
    layers = Path(os.path.realpath(layers))
    leases = _children(layers.parent / layout.LEASES)  # first, since a pull makes its link before its lease
    try:
        entries = links(layers)
    except OSError:
        return
    for link, entry in entries.items():
        with suppress(OSError):
            _record_holder(entry, layers)
        with suppress(OSError):  # the store may be on another file system
            _link_lease(entry, layers.parent / layout.LEASES / link.name)
    for lease in leases:
        if layers / lease.name not in entries:
            with suppress(OSError):
                lease.unlink()


def relink(link: Path, entry: Path) -> None:
    """Atomically point a store's symlink at another entry."""
    new = link.with_name(f"{link.name}.{os.urandom(4).hex()}")  # after a kill, the store takes it for a set-aside copy
    new.symlink_to(entry / layout.LAYER_LINK)
    new.replace(link)


def release(link: Path) -> None:
    """Remove a store's symlink to an entry, and its records."""
    entry = link.readlink().parent
    link.unlink()
    (link.parent.parent / layout.LEASES / link.name).unlink(missing_ok=True)
    if entry not in links(link.parent).values():
        with suppress(OSError):
            (entry / f"{layout.HELD_BY}{_key(link.parent)}").unlink()


def _create(file: Path) -> None:
    with suppress(FileExistsError):
        file.touch(0o600, exist_ok=False)


def _record_holder(entry: Path, layers: Path) -> None:
    _create(entry / f"{layout.HELD_BY}{_key(layers)}")
    register(entry.parent.parent, layers)


def _link_lease(entry: Path, lease: Path) -> None:
    with suppress(FileNotFoundError):
        if lease.samefile(entry / layout.LEASE):
            return
    _create(entry / layout.LEASE)
    lease.parent.mkdir(exist_ok=True)
    lease.unlink(missing_ok=True)  # a copy of the cluster has a file of its own
    os.link(entry / layout.LEASE, lease)


def _is_leased(entry: Path) -> bool:
    try:
        return (entry / layout.LEASE).stat().st_nlink > 1
    except OSError:
        return False


def _holders(entry: Path) -> list[str]:
    return [file.name.removeprefix(layout.HELD_BY) for file in _children(entry) if file.name.startswith(layout.HELD_BY)]


def _registered(directory: Path) -> dict[Path, Path]:
    stores = {}
    for registration in (path for path in _children(directory / layout.STORES) if _KEY.fullmatch(path.name)):
        with suppress(OSError):
            stores[registration] = registration.readlink()
    return stores


def _clusters_in(home: Path) -> Iterator[Path]:
    yield from _children(home)
    for group in (*_children(home / roots.SET_ASIDE), *_children(home / roots.TEMPORARY)):
        yield from _children(group)


def stores(directory: Path) -> set[Path]:
    """Return the ``layers`` of the stores that may link into the shared ``directory``. Some may not exist."""
    registered = set(_registered(directory).values())
    homes = {Path(home) for home in roots.known()}
    homes |= {layers.parents[3] for layers in registered if layers.match(f"*/{layout.CLUSTER_LAYERS}")}
    around = (cluster / layout.CLUSTER_LAYERS for home in homes for cluster in _clusters_in(home))
    return registered | {Path(os.path.realpath(layers)) for layers in around if os.path.isdir(layers)}


def needed(directory: Path) -> set[str]:
    """Return the names of the entries of the shared ``directory`` that some store holds, and update their records.

    A node with its own file system cannot see the other stores, and goes by the records of the machine's last call.
    """
    holders = {entry: _holders(entry) for entry in _children(directory / layout.LAYERS)}
    names = {entry.name for entry in holders if _is_leased(entry)}
    if os.environ.get(imagecache.ON_NODE_VARIABLE):
        return names | {entry.name for entry, keys in holders.items() if keys}
    registered = _registered(directory)
    held: dict[str, set[str]] = {}  # by the store's key
    is_recorded = True
    for layers in stores(directory):
        key = _key(layers)
        try:
            targets = links(layers).values()
        except OSError:
            held[key] = {entry.name for entry, keys in holders.items() if key in keys}
            continue
        entries = [directory / layout.LAYERS / target.name for target in targets if leads_into(directory, target)]
        held[key] = {entry.name for entry in entries}
        try:
            for entry in (entry for entry in entries if entry in holders and key not in holders[entry]):
                _record_holder(entry, layers)
        except OSError:
            is_recorded = False
    outdated = [
        entry / f"{layout.HELD_BY}{key}"
        for entry, keys in holders.items()
        for key in keys
        if entry.name not in held.get(key, ())
    ]
    if is_recorded:  # or the registration of a store that is gone is still the only way to the clusters around it
        outdated += [registration for registration, layers in registered.items() if _is_gone(layers)]
    for record in outdated:
        with suppress(OSError):
            record.unlink()
    return names.union(*held.values())


def leads_into(directory: Path, entry: Path) -> bool:
    """Return whether a link to ``entry`` means the one in ``directory``, to which it may have been moved since."""
    try:  # not by name, since a symlink or a mount gives the directory another
        return Path(os.path.realpath(entry, strict=True)).parent.samefile(directory / layout.LAYERS)
    except OSError:
        return True


def _is_gone(layers: Path) -> bool:
    try:
        layers.stat()
    except OSError as error:
        return isinstance(error, FileNotFoundError | NotADirectoryError)
    return False
