"""Writes a container's log in CRI format, one ``<RFC3339Nano time> stdout|stderr F|P <bytes>`` entry per line.

The writer also rotates it, so the limits hold exactly, even under a flood or while no kubelet runs: ``0.log`` is
renamed to ``0.log.20261121-042305.123456789``, and the oldest such files are deleted.
"""

import posix
import time

MAX_LINE = 16384  # containerd's and CRI-O's limit: longer lines come as several ``P`` entries and a last ``F``


class RotatingFile:
    """An append-only file that rotates before it would exceed ``max_size`` bytes.

    ``max_files`` includes the current file.
    """

    def __init__(self, path: str, max_size: int, max_files: int) -> None:
        self._path = path
        self._max_size = max_size
        self._max_files = max_files
        self._fd = -1
        self._size = 0
        self.open()

    def open(self) -> None:
        """Open the file that is at the path now, creating it if needed."""
        flags = posix.O_WRONLY | posix.O_CREAT | posix.O_APPEND | posix.O_CLOEXEC
        fd = posix.open(self._path, flags, 0o640)
        self.close()
        self._fd = fd
        self._size = posix.fstat(fd).st_size

    def close(self) -> None:
        if self._fd >= 0:
            posix.close(self._fd)
            self._fd = -1

    def append(self, data: bytes) -> None:
        """Append complete log entries, all or none; raise ``OSError`` if the write fails."""
        if self._size and self._size + len(data) > self._max_size:
            self._rotate()
        view = memoryview(data)
        try:
            while view:
                view = view[posix.write(self._fd, view) :]
        except OSError:
            posix.ftruncate(self._fd, self._size)  # else the next entry would begin in the middle of this line
            raise
        self._size += len(data)

    def _rotate(self) -> None:
        put_aside(self._path, self._max_files)
        self.open()


def put_aside(path: str, max_files: int) -> str:
    """Rename a log with a timestamp suffix, delete the oldest rotated files, and return its new path.

    The caller opens the new log.
    """
    seconds, nanoseconds = divmod(time.time_ns(), 1_000_000_000)
    clock = time.strftime("%Y%m%d-%H%M%S", time.gmtime(seconds))
    rotated = f"{path}.{clock}.{nanoseconds:09d}"
    try:
        posix.rename(path, rotated)
    except FileNotFoundError:  # it was deleted; a new one is needed anyway
        pass
    directory, _, name = path.rpartition("/")
    older = sorted(entry for entry in posix.listdir(directory) if entry.startswith(name + "."))
    for entry in older[: max(0, len(older) - max_files + 1)]:
        posix.unlink(f"{directory}/{entry}")
    return rotated


class LogFile:
    """Writes container output as CRI log entries, buffering each stream's incomplete line until it ends or
    :meth:`finish`.
    """

    def __init__(self, path: str, max_size: int, max_files: int) -> None:
        self._file = RotatingFile(path, max_size, max_files) if path else None
        self._unfinished = {"stdout": b"", "stderr": b""}
        self._second = 0
        self._prefix = b""

    def write(self, stream: str, data: bytes) -> None:
        """Log a chunk of a stream's output. If the write fails, the bytes are lost and ``OSError`` is raised."""
        if self._file is None:
            return
        stamp = self._stamp() + stream.encode()
        *lines, rest = (self._unfinished[stream] + data).replace(b"\r\n", b"\n").split(b"\n")  # as containerd
        entries: list[bytes] = []
        if lines and max(map(len, lines)) <= MAX_LINE:  # the common case: one join for all lines
            head = stamp + b" F "
            entries += (head, (b"\n" + head).join(lines), b"\n")
        else:
            for line in lines:
                self._append(entries, stamp, line)
        length = len(rest) - rest.endswith(b"\r")  # which waits for what follows it
        full_parts_end = length - length % MAX_LINE
        for start in range(0, full_parts_end, MAX_LINE):
            entries += (stamp, b" P ", rest[start : start + MAX_LINE], b"\n")
        self._unfinished[stream] = rest[full_parts_end:]
        self._file.append(b"".join(entries))

    def reopen(self) -> None:
        if self._file is not None:
            self._file.open()

    def finish(self, stream: str) -> None:
        """Flush a closed stream's incomplete line as a partial (``P``) entry, as containerd does."""
        line = self._unfinished[stream]
        self._unfinished[stream] = b""
        if line and self._file is not None:
            self._file.append(self._stamp() + stream.encode() + b" P " + line + b"\n")

    @staticmethod
    def _append(entries: list[bytes], stamp: bytes, line: bytes) -> None:
        while len(line) > MAX_LINE:
            entries += (stamp, b" P ", line[:MAX_LINE], b"\n")
            line = line[MAX_LINE:]
        entries += (stamp, b" F ", line, b"\n")

    def _stamp(self) -> bytes:
        """Return the current time as an entry's prefix. The part before the fraction is formatted once a second."""
        seconds, nanoseconds = divmod(time.time_ns(), 1_000_000_000)
        if seconds != self._second:
            self._second = seconds
            self._prefix = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(seconds)).encode()
        return b"%s.%09dZ " % (self._prefix, nanoseconds)
