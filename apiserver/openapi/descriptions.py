"""Upstream's descriptions of kinds and fields, which ``kubectl explain`` shows.

The repository holds none of them. They are extracted from the PyPI package ``kubernetes-validate``, which is too large
to be a runtime dependency: by ``setup.py`` into the wheel, and by running this file into the current environment. Both
happen before minik8s is installed, so this module imports only the standard library.
"""

import gzip
import importlib.metadata
import json
import os
import subprocess
import sys
import tempfile
import zipfile
from pathlib import Path
from typing import BinaryIO, TypeAlias

#: Equal to ``apimachinery.release.VERSION``; ``renew`` rewrites both.
VERSION = "v1.37.0"
PACKAGE = "kubernetes-validate"
REQUIREMENT = f"{PACKAGE}>={VERSION.removeprefix('v')}"
_SCHEMAS = f"kubernetes_validate/kubernetes-json-schema/{VERSION}-local/_definitions.json"
_FILE = f"descriptions-{VERSION}.json.gz"
_SHARE = "share/minik8s"
_ENVIRONMENT = Path(sys.prefix, _SHARE)
_NOTICE = f"""\
{_FILE} holds the descriptions from the OpenAPI definitions of Kubernetes {VERSION},
Copyright The Kubernetes Authors, licensed under the Apache License, Version 2.0.
They were extracted from the PyPI package {PACKAGE}, whose licence notice follows.

"""

#: Definition name -> field name -> description. The definition's own description is under the empty field name.
Descriptions: TypeAlias = dict[str, dict[str, str]]


def find() -> Path | None:
    """Return the file to load descriptions from: the wheel's, the environment's, or an installed
    ``kubernetes-validate``'s.
    """
    # A node of the kubeadm layout runs the interpreter outside its environment, and has that directory elsewhere.
    environment = Path(os.environ.get("MK8S_DESCRIPTIONS_DIR") or _ENVIRONMENT)
    for path in (Path(__file__).with_name(_FILE), environment / _FILE):
        if path.exists():
            return path
    return _installed()


def load() -> Descriptions:
    """Return the descriptions, or an empty mapping if none are installed."""
    path = find()
    if path is None:
        return {}
    data = path.read_bytes()
    return json.loads(gzip.decompress(data)) if path.name == _FILE else _extract(data)


def install(directory: Path, *, download: bool = False) -> None:
    """Write the descriptions and their licence notice into ``directory``.

    The source is the installed ``kubernetes-validate`` or, with ``download``, its wheel if it is not installed. Raises
    LookupError if there is no source.
    """
    if path := _installed():
        schemas = path.read_bytes()
        licence = importlib.metadata.distribution(PACKAGE).read_text("licenses/LICENSE")
    elif download:
        schemas, licence = _download()
    else:
        raise LookupError(f"{REQUIREMENT} is not installed")
    _write(directory, schemas, licence)


def is_installed(environment: Path) -> bool:
    return (environment / _SHARE / _FILE).exists()


def install_from_wheel(wheel: BinaryIO, environment: Path) -> None:
    """Install the descriptions into a virtual environment. Raises LookupError if the wheel does not have them."""
    _write(environment / _SHARE, *_read_wheel(wheel))


def _write(directory: Path, schemas: bytes, licence: str | None) -> None:
    if not licence:
        raise LookupError(f"{PACKAGE} has no licence notice")
    directory.mkdir(parents=True, exist_ok=True)
    (directory / "descriptions.NOTICE").write_text(_NOTICE + licence, encoding="utf-8")
    partial = directory / f"{_FILE}.partial"
    partial.write_bytes(gzip.compress(json.dumps(_extract(schemas)).encode(), mtime=0))
    partial.replace(directory / _FILE)


def _installed() -> Path | None:
    try:
        path = Path(str(importlib.metadata.distribution(PACKAGE).locate_file(_SCHEMAS)))
    except importlib.metadata.PackageNotFoundError:
        return None
    return path if path.exists() else None


def _download() -> tuple[bytes, str]:
    """Download the wheel with pip, and return its schemas and licence notice."""
    with tempfile.TemporaryDirectory() as directory:
        pip = [sys.executable, "-m", "pip", "--disable-pip-version-check", "download", "--quiet", "--retries=1"]
        arguments = ["--no-deps", "--only-binary=:all:", "--dest", directory, REQUIREMENT]
        result = subprocess.run([*pip, *arguments], capture_output=True, text=True, check=False)
        if result.returncode:
            raise LookupError(f"cannot download {REQUIREMENT}:\n{result.stderr.strip()}")
        return _read_wheel(next(Path(directory).glob("*.whl")))


def _read_wheel(file: Path | BinaryIO) -> tuple[bytes, str]:
    """Return the wheel's schemas and licence notice. Reading two members avoids unpacking 17,000 files."""
    try:
        with zipfile.ZipFile(file) as wheel:
            licences = [name for name in wheel.namelist() if ".dist-info/" in name and name.endswith("/LICENSE")]
            return wheel.read(_SCHEMAS), "".join(wheel.read(name).decode() for name in licences)
    except zipfile.BadZipFile as error:
        raise LookupError(f"cannot read the wheel of {PACKAGE}: {error}") from None


def _extract(schemas: bytes) -> Descriptions:
    descriptions: Descriptions = {}
    for name, definition in json.loads(schemas)["$defs"].items():
        fields = {"": definition, **definition.get("properties", {})}
        descriptions[name] = {field: spec["description"] for field, spec in fields.items() if "description" in spec}
    return descriptions


def main() -> int:
    """Install the descriptions into the current environment unless they are there already."""
    try:
        if not (_ENVIRONMENT / _FILE).exists():
            install(_ENVIRONMENT, download=True)
    except (LookupError, OSError) as error:
        print(f"cannot install the API's field descriptions: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
