"""Reads container logs in CRI format and applies the options of ``kubectl logs``."""

import asyncio
import os
import re
from collections.abc import AsyncIterator, Callable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import BinaryIO

from minik8s.apimachinery.meta import parse_time
from minik8s.kubelet.inotify import Watcher
from minik8s.kubelet.logfiles import rotated
from minik8s.util.strconv import parse_bool

_CHUNK = 64 * 1024
_POLL_SECONDS = 0.25
_TIMESTAMP = re.compile(rb"(.{19})(?:\.([0-9]+))?([Z+-].*)")


class BadOptions(ValueError):
    """The log query is invalid. The message is sent to the client."""


@dataclass(slots=True)
class LogOptions:
    """The options of a log request. ``tail`` counts lines and ``limit`` bytes; None means no limit."""

    follow: bool = False
    previous: bool = False
    timestamps: bool = False
    tail: int | None = None
    limit: int | None = None
    since: float = 0.0  # seconds since the epoch

    @classmethod
    def parse(cls, query: Mapping[str, str], now: float) -> LogOptions:
        """Parse a request's query. ``now`` is the base of ``sinceSeconds``. Raises BadOptions."""

        def flag(name: str) -> bool:
            return bool(parse_bool(query.get(name, "")))

        def number(name: str) -> int | None:
            text = query.get(name)
            if not text:
                return None
            try:
                value = int(text)
            except ValueError:
                raise BadOptions(f"Unable to parse {name}: {text!r} is not a number") from None
            if value < 0:
                raise BadOptions(f"{name} must be greater than or equal to 0")
            return value

        since = 0.0
        seconds = number("sinceSeconds")
        if seconds is not None:
            since = now - seconds
        elif query.get("sinceTime"):
            try:
                since = parse_time(query["sinceTime"])
            except ValueError:
                raise BadOptions(f"sinceTime {query['sinceTime']!r} is not an RFC 3339 time") from None
        if query.get("stream", "All") != "All":  # upstream's gate PodLogsQuerySplitStreams is off
            raise BadOptions(f"unable to return the given log stream: {query['stream']!r}; leave out the option stream")
        return cls(
            follow=flag("follow"),
            previous=flag("previous"),
            timestamps=flag("timestamps"),
            tail=number("tailLines"),
            limit=number("limitBytes"),
            since=since,
        )


def tail_offset(file: BinaryIO, lines: int) -> int:
    """Return the offset at which the file's last ``lines`` lines begin."""
    end = file.seek(0, os.SEEK_END)
    position = end
    if not lines:
        return end
    newlines = 0
    block = b""
    while position > 0:
        size = min(_CHUNK, position)
        position -= size
        file.seek(position)
        block = file.read(size)
        index = len(block)
        while (index := block.rfind(b"\n", 0, index)) >= 0:
            if position + index + 1 == end:
                continue  # the last line's own newline
            newlines += 1
            if newlines == lines:
                return position + index + 1
    return 0


class _Renderer:
    """Converts CRI log lines to client output, enforcing the limits on bytes and lines."""

    def __init__(self, options: LogOptions) -> None:
        self._options = options
        self._bytes_left = options.limit
        # The container may write more while its tail is being sent.
        self._lines_left = None if options.follow else options.tail
        self._partial = {"stdout": False, "stderr": False}
        self._reached_since = options.since <= 0

    @property
    def full(self) -> bool:
        return self._lines_left == 0 or (self._bytes_left is not None and self._bytes_left <= 0)

    def render(self, line: bytes) -> bytes:
        """Convert one CRI log line, including its newline; return nothing if it is filtered out."""
        if self._lines_left is not None:
            if self._lines_left == 0:
                return b""
            self._lines_left -= 1
        parts = line.split(b" ", 3)
        if len(parts) < 4:
            return b""  # a line torn by a crash
        time_, stream, tag, content = parts
        name = stream.decode(errors="replace")
        if not self._reached_since:
            # Entries are in time order, so none after the first match needs checking.
            if parse_time(_to_microseconds(time_.decode())) < self._options.since:
                return b""
            self._reached_since = True
        is_partial = tag.split(b":")[0] == b"P"
        if is_partial:
            content = content[:-1]
        if self._options.timestamps and not self._partial.get(name):
            content = _with_nanoseconds(time_) + b" " + content
        self._partial[name] = is_partial
        if self._bytes_left is not None:
            content = content[: max(0, self._bytes_left)]
            self._bytes_left -= len(content)
        return content


def _with_nanoseconds(timestamp: bytes) -> bytes:
    """Return a timestamp with nine decimals, so that lines align and sort. containerd omits trailing zeros."""
    parts = _TIMESTAMP.fullmatch(timestamp)
    return parts[1] + b"." + (parts[2] or b"").ljust(9, b"0") + parts[3] if parts else timestamp


def _to_microseconds(text: str) -> str:
    """Truncate a timestamp to microseconds, which Python can parse."""
    head, dot, rest = text.partition(".")
    if not dot:
        return text
    digits = rest.rstrip("Zz")
    if "+" in digits or "-" in digits:
        return text
    return f"{head}.{digits[:6]}Z"


async def read(path: Path, options: LogOptions, running: Callable[[], bool]) -> AsyncIterator[bytes]:
    """Yield a container's log. With ``follow``, continue across rotations until ``running()`` is false.

    Raises OSError if the consumer is so slow that rotation deletes the file that it reads, and maybe later ones.
    """
    renderer = _Renderer(options)
    following: BinaryIO | None = None
    watcher = Watcher(path) if options.follow else None
    file: BinaryIO = path.open("rb")
    try:
        file.seek(tail_offset(file, options.tail) if options.tail is not None else 0)
        rest = b""
        while not renderer.full:
            alive = watcher is not None and running()
            data = file.read(_CHUNK)
            if data:
                *lines, rest = (rest + data).split(b"\n")
                output = b"".join(renderer.render(line + b"\n") for line in lines)
                if output:
                    yield output
                await asyncio.sleep(0)  # a long log must not delay probes
                continue
            if following is not None:
                file.close()
                file = following
                following = None
                rest = b""
                continue
            following = _open_successor(path, file)
            if following is not None:
                continue  # the old file may have grown just before its rotation
            if watcher is None or not alive:
                return
            await watcher.wait(_POLL_SECONDS)
    finally:
        file.close()
        if following is not None:
            following.close()
        if watcher is not None:
            watcher.close()


def _open_successor(path: Path, file: BinaryIO) -> BinaryIO | None:
    """Open the log file that follows ``file`` after a rotation; return None if it is still the newest.

    Under heavy output there may have been several rotations. If ``file`` was already removed, open the only
    remaining one, or raise OSError if there are several: then rotation has overtaken the reader.
    """
    current_inode = os.fstat(file.fileno()).st_ino
    while True:
        try:
            if path.stat().st_ino == current_inode:
                return None
            files = [*rotated(path), path]
            inodes = [entry.stat().st_ino for entry in files]
            if current_inode not in inodes and len(files) > 1 and not os.fstat(file.fileno()).st_nlink:
                raise OSError("the log was rotated faster than the client read it")
            index = inodes.index(current_inode) + 1 if current_inode in inodes else 0
            successor = files[index].open("rb")
        except FileNotFoundError:
            if not path.exists():
                return None  # mid-rotation: the new file does not exist yet
            continue
        # A rotation since the listing would have put a file between the last one listed and ``path``.
        if os.fstat(successor.fileno()).st_ino == inodes[index] and [*rotated(path), path] == files:
            return successor
        successor.close()  # rotated again meanwhile
