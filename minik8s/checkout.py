"""Tells an environment and its tools where a checkout keeps its packages.

The package's own docstring explains the layout. ``./mk8s`` and ``setup.py`` use this module when they install.

- Python and pytest get what ``pip install --editable`` would write, without its download of setuptools and its build.
- mypy and import-linter need every package in one directory, and get one of symbolic links.
- An editor takes a link for a second file with classes of its own, so it gets modules that re-export the real ones.
"""

import contextlib
import csv
import json
import os
import shlex
import shutil
import sys
import tomllib
from pathlib import Path

import minik8s

ROOT = Path(minik8s.__file__).resolve().parent.parent
LINKS = Path(sys.prefix, "links")
_FALLBACK = "import typing\ndef __getattr__(name) -> typing.Any: ...\n"


def source_path(name: str) -> Path:
    """Return where the checkout has ``minik8s/NAME``, such as ``kubelet/status/podstatus.py`` or ``cluster``."""
    return ROOT / name if name.partition("/")[0] in minik8s.TOP_LEVEL else ROOT / "minik8s" / name


def link(directory: Path = LINKS) -> Path:
    """Bring the links in ``directory/minik8s`` up to date, and return ``directory``."""
    names = {*minik8s.TOP_LEVEL, *(path.name for path in (ROOT / "minik8s").iterdir())} - {"__pycache__"}
    package = directory / "minik8s"
    package.mkdir(parents=True, exist_ok=True)
    for path in package.iterdir():
        if path.is_symlink() and (path.name not in names or path.readlink() != source_path(path.name)):
            path.unlink()
    for name in names:
        with contextlib.suppress(FileExistsError):
            (package / name).symlink_to(source_path(name))
    return directory


def reexport(directory: Path = LINKS) -> Path:
    """Write a re-export of each module of the top-level packages below ``directory``, and return their root."""
    package = directory / "reexports/minik8s"
    shutil.rmtree(package, ignore_errors=True)
    package.mkdir(parents=True)
    (package / "__init__.py").touch()
    for source in (path.relative_to(ROOT) for name in minik8s.TOP_LEVEL for path in (ROOT / name).rglob("*.py")):
        module = ".".join(source.with_suffix("").parts).removesuffix(".__init__")
        # The star omits private names. In a package, a fallback for those would hide the modules.
        fallback = "" if source.stem == "__init__" else _FALLBACK
        (package / source).parent.mkdir(parents=True, exist_ok=True)
        (package / source).write_text(f"from {module} import *  # generated; this leads to the source\n{fallback}")
    return package.parent


def link_for_tools(links: Path, site_packages: Path) -> None:
    """Write the links and the re-exports into ``links``, and put the latter on the environment's path."""
    (site_packages / "minik8s_links.pth").write_text(f"{reexport(link(links))}\n")


def register(venv: Path, site_packages: Path) -> None:
    """Write the path file, the ``mk8s`` command, and the metadata that holds the version and pytest's entry points."""
    project = tomllib.loads((ROOT / "pyproject.toml").read_text("utf-8"))["project"]
    info = site_packages / f"minik8s-{project['version']}.dist-info"
    for earlier in set(site_packages.glob("minik8s-*.dist-info")) - {info}:
        shutil.rmtree(earlier)
    for earlier in site_packages.glob("__editable__.minik8s-*.pth"):
        earlier.unlink()
    info.mkdir(exist_ok=True)

    # A relative path holds by whichever path the checkout is mounted.
    checkout = os.path.relpath(ROOT, site_packages) if venv.resolve().parent == ROOT else ROOT
    command = venv / "bin/mk8s"
    groups = {"console_scripts": project["scripts"], **project["entry-points"]}
    files = {
        site_packages / "minik8s.pth": f"{checkout}\n",
        command: f'#!/bin/sh\nexec {shlex.quote(str(venv / "bin/python"))} -P -m minik8s.cli "$@"\n',
        info / "METADATA": f"Metadata-Version: 2.1\nName: minik8s\nVersion: {project['version']}\n",
        info / "INSTALLER": "mk8s\n",
        info / "direct_url.json": json.dumps({"url": ROOT.as_uri(), "dir_info": {"editable": True}}),
        info / "entry_points.txt": "".join(_section(name, entries) for name, entries in groups.items()),
    }
    for path, text in files.items():
        if not path.exists() or path.read_text() != text:  # a cluster may be starting a component meanwhile
            path.write_text(text)
    command.chmod(0o755)
    with open(info / "RECORD", "w", newline="") as record:
        rows = ([os.path.relpath(path, site_packages), "", ""] for path in [*files, info / "RECORD"])
        csv.writer(record).writerows(rows)
    link_for_tools(venv / "links", site_packages)


def _section(group: str, entries: dict[str, str]) -> str:
    return f"[{group}]\n" + "".join(f"{name} = {target}\n" for name, target in entries.items())


if __name__ == "__main__":
    link_for_tools(*map(Path, sys.argv[1:]))
