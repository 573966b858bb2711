"""Reads a process's table of mounts, ``/proc/PID/mountinfo``. Upstream: ``ParseMountInfo`` in k8s.io/mount-utils."""

import re
from typing import NamedTuple

#: The kernel writes spaces, line ends and backslashes in octal.
_ESCAPE = re.compile(r"\\([0-7]{3})")


class MountInfo(NamedTuple):
    id: str
    parent: str
    #: The directory of the file system that is mounted.
    root: str
    mount_point: str
    #: The kinds of propagation, such as ``shared`` and ``master``.
    tags: frozenset[str]
    filesystem: str
    #: The options of the file system, not those of this mount.
    options: list[str]


def read() -> list[MountInfo]:
    """Return this process's mounts, in mount order."""
    with open("/proc/self/mountinfo", errors="surrogateescape", newline="\n") as file:
        return parse(file.read())


def parse(text: str) -> list[MountInfo]:
    return [_parse_line(line) for line in text.split("\n") if line]


def _parse_line(line: str) -> MountInfo:
    mount, _, source = line.partition(" - ")
    mount_id, parent, _device, root, mount_point, _options, *tags = mount.split(" ")
    filesystem, _source, options = source.split(" ", 2)
    return MountInfo(
        mount_id,
        parent,
        _unescape(root),
        _unescape(mount_point),
        frozenset(tag.partition(":")[0] for tag in tags),
        filesystem,
        [_unescape(option) for option in options.split(",")],
    )


def _unescape(word: str) -> str:
    return _ESCAPE.sub(lambda match: chr(int(match[1], 8)), word) if "\\" in word else word
