"""Reads input files and decodes them to text, within size limits. Also defines ReadError, which all modules of this
package raise.
"""

import os
import re
from collections.abc import Sequence
from typing import IO, NamedTuple, override

MAX_BYTES = 64 << 20
#: Levels of nesting. Python's stack and orjson's encoder end long before Go's limit of 10,000.
MAX_DEPTH = 200
TOO_DEEP = f"exceeded max depth of {MAX_DEPTH}"
#: Each list item and mapping entry needs one of these marks, so a text with few of them needs no exact count.
_ENTRY_MARKS = (",", "[", "{", "- ", ": ", "? ", "-\n", ":\n", "?\n")
MAX_ENTRIES = 3_000_000
MAX_DOCUMENTS = 100_000
_CHUNK_BYTES = 1 << 16
#: With two NULs after it, the little-endian mark is that of UTF-32.
_UTF16_MARK = re.compile(rb"\xfe\xff|\xff\xfe(?!\0\0)")


class Limits(NamedTuple):
    """Limits on the size of one input after alias expansion, summed over its documents."""

    #: Keys, values and collections that are written out. For files, MAX_ENTRIES is the tighter bound.
    nodes: int = 2 * MAX_ENTRIES + MAX_DOCUMENTS
    aliased_nodes: int = 1_000_000
    aliased_characters: int = MAX_BYTES


class ReadError(ValueError):
    """Raised for input that cannot be read or parsed. ``source`` names the file. ``line`` counts from 1 in the whole
    file, and is 0 if the error concerns no particular line.
    """

    def __init__(self, source: str, line: int, cause: str) -> None:
        super().__init__(source, line, cause)
        self.source = source
        self.line = line
        self.cause = cause

    @property
    def detail(self) -> str:
        """The message without the file's name."""
        return f"line {self.line}: {self.cause}" if self.line else self.cause

    @override
    def __str__(self) -> str:
        return f"{self.source}: {self.detail}" if self.source else self.detail


class InvalidJSON(ReadError):
    """Raised for input that was evidently meant to be JSON, and is neither JSON nor YAML."""


def read_bytes(path: str | os.PathLike[str]) -> bytes:
    """Read a file of at most MAX_BYTES. Raises ReadError, whose ``__cause__`` is the OSError if there was one."""
    try:
        with open(path, "rb") as file:
            return read_stream(file, os.fspath(path))
    except OSError as error:
        raise ReadError(os.fspath(path), 0, str(error.strerror).lower()) from error
    except ReadError:
        raise
    except ValueError:
        raise ReadError(repr(os.fspath(path)), 0, "not a valid file name") from None


def read_stream(file: IO[bytes], source: str) -> bytes:
    """Read to the end, but stop with a ReadError after MAX_BYTES."""
    chunks = []
    size = 0
    while chunk := file.read(_CHUNK_BYTES):
        chunks.append(chunk)
        size += len(chunk)
        check_size(size, source)
    return b"".join(chunks)


def check_size(size: int, source: str) -> None:
    if size > MAX_BYTES:
        raise ReadError(source, 0, f"larger than the limit of {MAX_BYTES >> 20} MiB; split it into several files")


def may_have_too_many_entries(texts: Sequence[str]) -> bool:
    """Return whether the entries need counting. The estimate is quick, and includes the punctuation in strings."""
    if sum(map(len, texts)) <= MAX_ENTRIES:
        return False
    return sum(text.count(mark) for text in texts for mark in _ENTRY_MARKS) > MAX_ENTRIES


def check_entries(count: int, source: str) -> None:
    if count > MAX_ENTRIES:
        cause = f"more than the limit of {MAX_ENTRIES:,} list items and mapping entries; split it into several files"
        raise ReadError(source, 0, cause)


def check_documents(count: int, source: str) -> None:
    if count > MAX_DOCUMENTS:
        raise ReadError(source, 0, f"more than the limit of {MAX_DOCUMENTS:,} documents; split it into several files")


def decode(data: bytes | str, source: str, *, utf16: bool = True) -> str:
    """Decode UTF-8, or UTF-16 with a byte order mark, and drop the mark. Raises ReadError for invalid bytes."""
    check_size(len(data), source)
    if isinstance(data, str):
        data = data.encode(errors="surrogatepass")
    encoding = "UTF-16" if utf16 and _UTF16_MARK.match(data) else "UTF-8"
    try:
        return data.decode(encoding).removeprefix("\ufeff")
    except UnicodeDecodeError as error:
        line = data[: error.start].decode(encoding).count("\n") + 1
        cause = f"byte 0x{data[error.start]:02x} is not valid {encoding}; save the file as UTF-8"
        raise ReadError(source, line, cause) from None


def check_line_ends(text: str, source: str) -> None:
    """Raise ReadError for a CR without LF, which some readers take for a line end and others for text.

    The last character may be one: a shell's ``$(...)`` leaves that of a CRLF file.
    """
    if alone := re.search(r"\r(?!\n|\Z)", text):
        line = text.count("\n", 0, alone.start()) + 1
        raise ReadError(source, line, "a line ends with CR alone; save the file with LF or CRLF")
