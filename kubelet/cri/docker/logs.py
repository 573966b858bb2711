"""Copies a container's Docker log into the CRI log file that the kubelet serves.

Entries have timestamps, so a restarted kubelet resumes after the file's last entry without gaps or duplicates.
"""

import asyncio
import logging
import os
import re
from collections.abc import AsyncIterator
from itertools import takewhile
from pathlib import Path

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.cri.docker.objects import nanoseconds
from minik8s.kubelet.cri.docker.streams import ENGINE_ERRORS, get_json, request, split_frames
from minik8s.kubelet.cri.shim.log import MAX_LINE, RotatingFile
from minik8s.kubelet.criapi import LogLimits, NotFound
from minik8s.kubelet.logfiles import rotated
from minik8s.util.backoff import Backoff

logger = logging.getLogger(__name__)

_TAIL_BYTES = 1 << 17
_BACKOFF = Backoff(1.0, cap=30.0)
_TIMESTAMP = re.compile(rb"\d{4}-\d\d-\d\dT\S+ ")
_PART_TIMESTAMP = re.compile(rb"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{9}Z ")
#: With the next timestamp. The engine replaces each byte that is not UTF-8, or is of a cut character, with three.
_MAX_PART = 3 * MAX_LINE + 64
_STREAMS = {1: b"stdout", 2: b"stderr"}

#: A stream number, and ``TIME MESSAGE``.
type _Frame = tuple[int, bytes]


def last_written(path: Path) -> tuple[str, int]:
    """Return a CRI log's last timestamp and the number of entries that have it. Truncates a partial last entry."""
    try:
        with open(path, "r+b") as file:
            size = file.seek(0, os.SEEK_END)
            file.seek(max(0, size - _TAIL_BYTES))
            tail = file.read()
            keep = tail.rfind(b"\n") + 1
            if keep < len(tail):
                file.truncate(size - len(tail) + keep)
    except FileNotFoundError:
        return "", 0
    lines = tail[:keep].splitlines()
    if not lines:
        return "", 0
    time = lines[-1].split(b" ", 1)[0]
    return time.decode(), sum(line.startswith(time + b" ") for line in lines)


def resume_point(path: Path) -> tuple[str, int]:
    """Return :func:`last_written` of the log, or of its rotated predecessor if the log is empty."""
    timestamp, count = last_written(path)
    if timestamp:
        return timestamp, count
    older = rotated(path)
    return last_written(older[-1]) if older else ("", 0)


def entry(stream: int, payload: bytes) -> tuple[str, bytes]:
    """Convert a ``TIME MESSAGE`` frame to ``(timestamp, CRI log line)``.

    A message without a newline is a partial entry.
    """
    time, _, message = payload.partition(b" ")
    is_complete = message.endswith(b"\n")
    text = message.rstrip(b"\n").removesuffix(b"\r")
    return time.decode(), b"%s %s %s %s\n" % (
        time,
        _STREAMS.get(stream, b"stdout"),
        b"F" if is_complete else b"P",
        text,
    )


async def _lines(batches: AsyncIterator[list[bytes]]) -> AsyncIterator[list[_Frame]]:
    """Split unframed TTY output into log entries: one per line, or per part of a longer line."""
    rest = b""
    async for pieces in batches:
        found = []
        for data in pieces:
            *lines, rest = (rest + data).split(b"\n")
            found += [part for line in lines for part in _parts(line + b"\n")]
            *complete, rest = _parts(rest)
            found += complete
        yield [_terminal_frame(line) for line in found]
    if rest:
        yield [_terminal_frame(rest)]


def _parts(line: bytes) -> list[bytes]:
    """Split a line where Docker has: after each 16 KiB of text, and it sends a timestamp before each part."""
    parts = []
    while len(line) > MAX_LINE and (time := _TIMESTAMP.match(line)):
        cut = time.end() + MAX_LINE
        if following := _PART_TIMESTAMP.search(line, cut, time.end() + _MAX_PART):
            parts.append(line[: following.start()])
            line = line[following.start() :]
        elif len(line) > time.end() + _MAX_PART:  # another engine, which has not split it
            parts.append(line[:cut])
            line = time[0] + line[cut:]
        else:
            break
    return [*parts, line]


def _terminal_frame(line: bytes) -> _Frame:
    """With a terminal there are no stream numbers, but only the container's lines have a timestamp."""
    return 1 if _TIMESTAMP.match(line) else ENGINE_ERRORS, line


def _is_output(frame: _Frame) -> bool:
    return frame[0] != ENGINE_ERRORS


async def _frames(batches: AsyncIterator[list[bytes]]) -> AsyncIterator[list[_Frame]]:
    rest = b""
    async for pieces in batches:
        complete, rest = split_frames(b"".join((rest, *pieces)))
        yield complete


class LogPump:
    """Copies one container's log to its CRI log file, in a background task, until the log ends.

    ``follows_to_end`` is :attr:`Engine.follows_logs_to_end`. Without it, the engine reads the log a second time.
    """

    def __init__(
        self, endpoint: str, container: str, path: str, limits: LogLimits, *, tty: bool, follows_to_end: bool = False
    ) -> None:
        self._endpoint = endpoint
        self._container = container
        self._path = Path(path)
        self._limits = limits
        self._tty = tty
        self._follows_to_end = follows_to_end
        #: The last timestamp copied and the number of entries that have it. Podman's are whole seconds, so the file's
        #: tail may not hold all of those entries.
        self._position: tuple[str, int] | None = None
        self._following: asyncio.Timeout | None = None
        self._has_exited = False
        self._task = asyncio.create_task(self._run(), name=f"log of {container[:12]}")

    def stop_following(self) -> None:
        """Copy the rest of the log now, because the container has exited. Podman may never end a followed log."""
        self._has_exited = True
        if self._following is not None and not self._following.expired():
            self._following.reschedule(0)

    async def finished(self, seconds: float) -> None:
        """Wait at most ``seconds`` for the log to be copied to its end."""
        await asyncio.wait({self._task}, timeout=seconds)

    async def close(self) -> None:
        self._task.cancel()
        await asyncio.wait({self._task})

    async def _run(self) -> None:
        """Copy the log to its end, retrying with back-off after any failure until the container is removed."""
        for delay in _BACKOFF.delays():
            try:
                if not self._has_exited:
                    await self._follow()
                if not self._follows_to_end:
                    await self._copy(follow=False)
                    return
                details = await get_json(self._endpoint, f"/containers/{self._container}/json")
                if not details["State"]["Running"]:  # an engine that shuts down ends the log too
                    return
            except NotFound:
                return
            except (RuntimeServiceError, OSError, asyncio.IncompleteReadError) as error:
                # Also when the disk is full: the engine keeps its own log meanwhile.
                logger.warning("log of container %s: %s; trying again", self._container[:12], error)
            except Exception:
                logger.exception("log of container %s: copying failed; trying again", self._container[:12])
            await asyncio.sleep(delay)

    async def _follow(self) -> None:
        try:
            async with asyncio.timeout(None) as self._following:
                await self._copy(follow=True)
        except TimeoutError:
            if not self._has_exited:
                raise
        finally:
            self._following = None

    async def _copy(self, *, follow: bool) -> None:
        written = resume_point(self._path)
        self._position = self._position or written
        last, count = self._position
        query = {"follow": str(int(follow)), "stdout": "1", "stderr": "1", "timestamps": "1"}
        if last:
            seconds, fraction = divmod(nanoseconds(last), 1_000_000_000)
            query["since"] = f"{seconds}.{fraction:09d}"
        self._path.parent.mkdir(parents=True, exist_ok=True)
        file = RotatingFile(str(self._path), self._limits.max_size, self._limits.max_files)
        try:
            await self._copy_to(file, query, last, count)
        finally:
            file.close()

    async def _copy_to(self, file: RotatingFile, query: dict[str, str], last: str, skip: int) -> None:
        """Append the engine's log entries to ``file``, except for the first ``skip`` with the timestamp ``last``."""
        stream = await request(self._endpoint, "GET", f"/containers/{self._container}/logs", query)
        try:
            async for frames in (_lines if self._tty else _frames)(stream.batches()):
                entries = [entry(number, payload) for number, payload in takewhile(_is_output, frames)]
                errors = frames[len(entries) :]
                if skip:
                    copied = {*[index for index, (time, _) in enumerate(entries) if time == last][:skip]}
                    entries = [each for index, each in enumerate(entries) if index not in copied]
                    skip -= len(copied)
                if entries:
                    self._append(file, entries)
                if errors:
                    text = errors[0][1].decode(errors="replace").strip()
                    raise RuntimeServiceError(f"the Docker engine reports: {text}")
        finally:
            stream.close()

    def _append(self, file: RotatingFile, entries: list[tuple[str, bytes]]) -> None:
        """Write entries with one call, and move the position behind them."""
        times, lines = zip(*entries, strict=True)
        file.append(b"".join(lines))
        latest, count = self._position or ("", 0)
        time = times[-1]
        self._position = (time, times.count(time) + (count if time == latest else 0))
