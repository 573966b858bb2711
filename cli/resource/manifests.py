"""Reads the objects that ``-f`` and ``-k`` name: files, directories, URLs, standard input and kustomizations."""

import functools
import os
import sys
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any, BinaryIO

from minik8s.apimachinery.meta import Object
from minik8s.cli.flaggroups import FileFlags, FilenameFlags, GlobalOptions
from minik8s.cli.util.errors import CliError
from minik8s.util.formats import reader
from minik8s.util.formats.reader.source import check_size
from minik8s.util.formats.shapes import mismatch

if TYPE_CHECKING:
    from minik8s.util.formats.reader import Document

#: The suffix of kubectl's validation errors.
VALIDATION_HINT = "; if you choose to ignore these errors, turn validation off with --validate=false"
EXTENSIONS = (".json", ".yaml", ".yml")
#: The fields that the client itself reads. The server checks the rest.
_HEAD = {
    "apiVersion": str,
    "kind": str,
    "items": [dict],
    "metadata": {
        **dict.fromkeys(("name", "generateName", "namespace", "uid", "resourceVersion"), str),
        "labels": {"*": str},
        "annotations": {"*": str},
    },
}


def given(options: GlobalOptions) -> bool:
    """Return whether ``-f`` or ``-k`` is set."""
    return bool(FileFlags.of(options).filename or FilenameFlags.of(options).kustomize)


def is_one_source(options: GlobalOptions) -> bool:
    """Return whether the objects come from a single source. As in kubectl, a directory is one without ``-R``."""
    filenames = FileFlags.of(options).filename
    flags = FilenameFlags.of(options)
    return len(filenames) <= 1 and not (flags.recursive and any(map(os.path.isdir, filenames)))


def required(options: GlobalOptions) -> list[tuple[str, Object]]:
    """Return the objects of ``-f`` or ``-k``, each with its source. Raises CliError if neither flag is set."""
    if not given(options):
        raise CliError("must specify one of -f and -k")
    return named(options)


def named(options: GlobalOptions) -> list[tuple[str, Object]]:
    """Return ``(source, object)`` for each object of ``-f`` or ``-k``, with Lists flattened. Raises CliError."""
    filenames = FileFlags.of(options).filename
    flags = FilenameFlags.of(options)
    if folder := flags.kustomize:
        if filenames:
            raise CliError("only one of -f or -k can be specified")
        if flags.recursive and "recursive" in options.given:
            raise CliError("the -k flag can't be used with -f or -R")
        from minik8s.cli.kustomize import build  # noqa: PLC0415

        return [(folder, manifest) for manifest in build(folder)]
    return [entry for path in filenames for entry in _in_path(path, flags.recursive)]


def read(paths: list[str]) -> list[Object]:
    """Read the objects in files, directories and URLs. A directory that holds a kustomization is built."""
    from minik8s.cli.kustomize import build, is_kustomization  # noqa: PLC0415

    objects: list[Object] = []
    for path in paths:
        objects += build(path) if is_kustomization(path) else (manifest for _, manifest in _in_path(path, False))
    return objects


def _in_path(path: str, recursive: bool) -> Iterator[tuple[str, Object]]:
    try:
        for source, text in _texts(path, recursive):
            for manifest in parse(text, source):
                yield source, manifest
    except reader.ReadError as error:
        if isinstance(error.__cause__, FileNotFoundError):
            raise CliError(f'the path "{error.source}" does not exist') from None
        raise CliError(str(error)) from None
    except OSError as error:
        raise CliError(f"{path}: {str(error.strerror).lower()}") from None


def parse(text: bytes, source: str) -> Iterator[Object]:
    """Parse a file's objects, with Lists flattened. Raises CliError with the file, the line and the cause."""
    try:
        documents = reader.manifest_stream(text, source)
    except reader.ReadError as error:
        is_yaml_error = error.line and not isinstance(error, reader.InvalidJSON)
        stage = "error converting YAML to JSON: yaml: " if is_yaml_error else ""
        raise CliError(f"error parsing {source}: {stage}{error.detail}") from None
    for document in documents:
        value = document.value
        if not isinstance(value, dict):
            raise _invalid(source, document, len(documents) > 1, "invalid object to validate")
        _check(value, document, source)
        for index, item in enumerate(value.get("items") or []):
            _check(item, document, source, "items", index)
        for index, manifest in enumerate(flattened(value)):
            # A single document may be a fragment, as for `debug --custom`. Commands that need its kind check it later.
            if (len(documents) > 1 or manifest is not value) and (missing := missing_type(manifest)):
                raise _invalid(source, document, True, missing, "items", index)
            yield manifest


def flattened(manifest: Object) -> list[Object]:
    """Return the items of a List, or else the object alone. Items of a typed list such as PodList inherit its type."""
    if "items" not in manifest:
        return [manifest]
    implied = {"apiVersion": manifest.get("apiVersion"), "kind": (manifest.get("kind") or "").removesuffix("List")}
    items = manifest["items"] or []
    return [item if item.get("apiVersion") or item.get("kind") else {**item, **implied} for item in items]


def missing_type(manifest: Object) -> str:
    """Return kubectl's error message if ``apiVersion`` or ``kind`` is missing, else an empty string."""
    missing = [f"{field} not set" for field in ("apiVersion", "kind") if not manifest.get(field)]
    return f"[{', '.join(missing)}]" if len(missing) > 1 else "".join(missing)


def _check(manifest: Object, document: Document, source: str, *path: str | int) -> None:
    if problem := mismatch(manifest, _HEAD, path):
        raise CliError(f'unable to decode "{source}": line {document.line_of(*problem.path)}: {problem}')
    if "items" in manifest and not (manifest.get("kind") or "List").endswith("List"):
        cause = f"only the items of this {manifest['kind']} would be read, because an object with items is a list"
        raise CliError(f'unable to decode "{source}": line {document.line_of(*path, "items")}: {cause}; use kind: List')
    if path and "items" in manifest:
        raise CliError(f'unable to decode "{source}": line {document.line_of(*path)}: a list cannot hold another list')


def _invalid(source: str, document: Document, with_line: bool, cause: str, *path: str | int) -> CliError:
    line = f"line {document.line_of(*path)}: " if with_line else ""
    return CliError(f'error validating "{source}": {line}error validating data: {cause}{VALIDATION_HINT}')


def format_yaml_error(error: Any) -> str:
    """Format a YAML parse error in one line, as kubectl does: ``yaml: line 4: did not find expected key``."""
    if isinstance(error, reader.ReadError):
        return f"yaml: {error.detail}"
    mark = getattr(error, "problem_mark", None)
    problem = getattr(error, "problem", None)
    if not problem:
        return "yaml: " + str(getattr(error, "reason", error)).splitlines()[0]
    return f"yaml: line {mark.line + 1}: {problem}" if mark else f"yaml: {problem}"


def _download(url: str) -> bytes:
    import httpx  # noqa: PLC0415

    from minik8s.net import egress  # noqa: PLC0415

    try:
        with egress.client(follow_redirects=True) as web, web.stream("GET", url) as response:
            content = bytearray()
            for chunk in response.iter_bytes():
                content += chunk
                check_size(len(content), url)
    except (httpx.HTTPError, httpx.InvalidURL) as error:
        raise CliError(f"unable to read URL {url!r}: {error}") from None
    if not response.is_success:
        raise CliError(f"unable to read URL {url!r}, server reported {response.status_code}")
    return bytes(content)


@functools.lru_cache(maxsize=1)
def _standard_input(stream: BinaryIO) -> bytes:
    """Read the stream once: ``up`` needs its objects again after it has applied them."""
    return reader.read_stream(stream, "STDIN")


def _texts(path: str, recursive: bool) -> Iterator[tuple[str, bytes]]:
    """Yield the name and content of each file that a ``-f`` value stands for."""
    from glob import glob  # noqa: PLC0415
    from pathlib import Path  # noqa: PLC0415

    if path == "-":
        yield "STDIN", _standard_input(sys.stdin.buffer)
    elif path.startswith(("http://", "https://")):
        yield path, _download(path)
    elif Path(path).is_dir():
        pattern = "**/*" if recursive else "*"
        files = sorted(p for p in Path(path).glob(pattern) if p.suffix in EXTENSIONS and p.is_file())
        if not files:
            raise CliError(f"error reading [{path}]: recognized file extensions are [{' '.join(EXTENSIONS)}]")
        for file in files:
            yield str(file), reader.read_bytes(file)
    elif not Path(path).exists() and (matching := sorted(glob(path))):
        for match in matching:
            yield from _texts(match, recursive)
    else:
        yield path, reader.read_bytes(path)
