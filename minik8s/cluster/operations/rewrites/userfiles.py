"""The files that a cluster's configured flags name. They are the user's, but a restored cluster needs them too."""

import os
from collections.abc import Iterator
from pathlib import Path

from minik8s.cluster.planning import flagfiles
from minik8s.cluster.planning.flagfiles import AUDIT_LOG, FOLDER
from minik8s.cluster.progress import Progress
from minik8s.cluster.state import origin
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.util.host import statefile


def _paths(spec: Spec) -> Iterator[tuple[list[str], int, str, Path]]:
    """Yield each flag that names a path on this machine: its list of arguments, its index, its name and the path."""
    for arguments in spec.layout.host_flags.values():
        for index, argument in enumerate(arguments):
            flag, _, value = argument.partition("=")
            if value.startswith("/") and flag in flagfiles.PATH_FLAGS:
                yield arguments, index, flag, Path(value)


def path_of(spec: Spec, home: Home, flag: str) -> Path | None:
    """Return where the file of a flag is now, also before the first ``up`` in another directory."""
    former = origin.former(home.path) or str(home.path)
    return next((_moved(path, former, home) for _, _, name, path in _paths(spec) if name == flag), None)


def embed(spec: Spec, home: Home, location: str, copies: Path, progress: Progress) -> None:
    """Write the flags' files into ``copies``, and point the flags at them in the cluster's directory, ``location``.

    Name what the cluster refers to and a backup cannot hold.
    """
    copies.mkdir(mode=0o700)
    del spec.config.file_versions  # they are those of the originals
    left_out = list(filter(None, spec.config.upstream.values()))
    for arguments, index, flag, path in _paths(spec):
        if flagfiles.is_copied(argument := f"{flag}={_moved(path, location, home)}"):
            [arguments[index]] = flagfiles.write(flagfiles.pack([argument]), copies, f"{location}/{FOLDER}")
        elif flag != AUDIT_LOG:
            left_out.append(f"{path} ({flag})")
    for arguments in spec.config.flags.values():
        for mounts in (argument.partition("=")[2] for argument in arguments if argument.startswith("--node-mounts=")):
            left_out += [f"{mount.partition('=')[2].removesuffix(':ro')} (extraMounts)" for mount in mounts.split(",")]
    for thing in dict.fromkeys(left_out):
        progress.note(f"{thing} is not in the backup")


def relocate(spec: Spec, home: Home, former: str, progress: Progress, *, is_copy: bool) -> None:
    """Make the flags follow a cluster from its ``former`` directory, and keep a copy out of its original's log."""
    for arguments, index, flag, path in _paths(spec):
        moved = _moved(path, former, home)
        is_shared = is_copy and moved == path and not path.is_char_device()
        if flag == AUDIT_LOG and (is_shared or not moved.parent.is_dir()):
            moved = home.log("audit")
            progress.note(f"this cluster's audit log is {moved}, not {path}")
        arguments[index] = f"{flag}={moved}"
    for copy in filter(Path.is_file, home.path.glob(f"{FOLDER}/*")):  # these name each other
        old, new = (os.fsencode(f'"{directory}/{FOLDER}/') for directory in (former, home.path))
        statefile.write(copy, copy.read_bytes().replace(old, new))


def missing(spec: Spec, home: Home, former: str) -> list[str]:
    """Describe the flags' paths that a cluster, just restored from the directory ``former``, does not find."""
    inputs = [(flag, path) for _, _, flag, path in _paths(spec) if flag != AUDIT_LOG]
    return [f"{path} ({flag})" for flag, path in inputs if not os.path.exists(_moved(path, former, home))]


def _moved(path: Path, former: str, home: Home) -> Path:
    for spelling in (path, Path(os.path.realpath(path))):
        if spelling.is_relative_to(former):
            return home.path / spelling.relative_to(former)
    return path
