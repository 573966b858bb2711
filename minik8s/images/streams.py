"""Decompresses and hashes the blob of a layer."""

import hashlib
import importlib
import io
import queue
import tarfile
import threading
import zlib
from typing import IO, Any, override

from minik8s.images.budget import Budget

_GZIP_MAGIC = b"\x1f\x8b\x08"
#: A stream may also begin with one of the 16 skippable frames (RFC 8878, 3.1.2).
_ZSTD_MAGICS = (b"\x28\xb5\x2f\xfd", *(bytes([0x50 + kind, 0x2A, 0x4D, 0x18]) for kind in range(16)))
_ZSTD_WINDOW_LOG = 29  # 512 MiB, as containerd; the library's default refuses what `zstd --long=28` writes
_GZIP_WINDOW_BITS = 31
_CHUNK = 1 << 18
_CHUNKS_AHEAD = 8


class Hashing:
    """A reader that hashes what goes through it."""

    def __init__(self, source: IO[bytes], budget: Budget) -> None:
        self._source = source
        self._budget = budget
        self.hasher = hashlib.sha256()

    def read(self, size: int = -1) -> bytes:
        data = self._source.read(size)
        self._budget.spend(len(data))
        self.hasher.update(data)
        return data


class TarStream:
    """A tar stream as a file that seeks forwards, or back into its last read. A thread decompresses and hashes ahead.

    An end marker is appended: some builders omit it, or even the last file's padding.
    """

    def __init__(self, source: Hashing) -> None:
        self._chunks: queue.Queue[bytes | Exception] = queue.Queue(_CHUNKS_AHEAD)
        self._buffer = b""
        self._start = 0  # the buffer's offset in the stream
        self._position = 0
        self._has_ended = False
        self.length = 0  # bytes that have come from the source
        self._reader = threading.Thread(target=self._read_ahead, args=[source], daemon=True)
        self._reader.start()

    def _read_ahead(self, source: Hashing) -> None:
        try:
            while chunk := source.read(_CHUNK):
                self._chunks.put(chunk)
            self._chunks.put(b"")
        except Exception as error:
            self._chunks.put(error)

    def _next_chunk(self) -> bytes:
        if self._has_ended:
            return b""
        chunk = self._chunks.get()
        if isinstance(chunk, Exception):
            raise chunk
        self.length += len(chunk)
        self._has_ended = not chunk
        return chunk or bytes(3 * tarfile.BLOCKSIZE)

    def read(self, size: int) -> bytes:
        if size < 0:
            raise tarfile.ReadError("invalid tar header: a negative size")
        while self._position + size > self._start + len(self._buffer) and (chunk := self._next_chunk()):
            consumed = min(self._position - self._start, len(self._buffer))
            self._buffer = self._buffer[consumed:] + chunk
            self._start += consumed
        offset = self._position - self._start
        data = self._buffer[offset : offset + size]
        self._position += len(data)
        return data

    def tell(self) -> int:
        return self._position

    def seek(self, position: int) -> None:
        if position < self._start:
            raise tarfile.ReadError("invalid tar header: it leads backwards")
        self._position = position

    def seekable(self) -> bool:
        return True

    def drain(self) -> None:
        while self._next_chunk():
            pass
        self._reader.join()


class _GzipReader(io.RawIOBase):
    """Decompresses a file of gzip members, in larger steps than ``gzip``. Corrupt data raises ValueError."""

    def __init__(self, path: str, library: Any) -> None:
        self._library = library
        self._file = open(path, "rb")  # noqa: SIM115 - closed by close()
        self._member = library.decompressobj(_GZIP_WINDOW_BITS)
        self._input = b""

    @override
    def read(self, size: int = -1) -> bytes:
        if size <= 0:
            return self.readall() if size else b""
        while True:
            self._input = self._input or self._file.read(_CHUNK)
            is_exhausted = not self._input
            if self._member.eof:
                self._input = self._input.lstrip(b"\0")  # padding
                if is_exhausted:
                    return b""
                if not self._input:
                    continue
                self._member = self._library.decompressobj(_GZIP_WINDOW_BITS)
            try:
                data = self._member.decompress(self._input, size)
            except self._library.error as error:
                raise ValueError(f"invalid gzip data: {error}") from None
            self._input = self._member.unused_data if self._member.eof else self._member.unconsumed_tail
            if data:
                return data
            if is_exhausted and not self._member.eof:
                raise EOFError("the gzip data ends too early")

    @override
    def close(self) -> None:
        self._file.close()
        super().close()


class _ZstdReader(io.RawIOBase):
    """Decompresses a file of zstd frames. Corrupt data raises ValueError."""

    def __init__(self, path: str, zstd: Any) -> None:
        self._zstd = zstd
        options = {self._zstd.DecompressionParameter.window_log_max: _ZSTD_WINDOW_LOG}
        self._file = self._zstd.ZstdFile(path, options=options)

    @override
    def readinto(self, buffer: Any) -> int:
        try:
            return self._file.readinto(buffer)
        except self._zstd.ZstdError as error:
            raise ValueError(str(error)) from None

    @override
    def close(self) -> None:
        self._file.close()
        super().close()


def _import_zlib() -> Any:
    """Return zlib-ng if it is installed, which is faster, and else zlib."""
    try:
        return importlib.import_module("zlib_ng.zlib_ng")
    except ImportError:
        return zlib


def _import_zstd() -> Any:
    try:
        return importlib.import_module("compression.zstd")
    except ImportError as error:
        raise ValueError(f"it is compressed with zstd, and this Python was built without libzstd ({error})") from None


def open_stream(path: str) -> IO[bytes]:
    """Open a layer blob and return its decompressed tar stream."""
    with open(path, "rb") as file:
        magic = file.read(4)
    if magic.startswith(_GZIP_MAGIC):
        return _GzipReader(path, _import_zlib())  # type: ignore[return-value]
    if magic in _ZSTD_MAGICS:
        return _ZstdReader(path, _import_zstd())  # type: ignore[return-value]
    return open(path, "rb")
