"""Shows tools that do not run imports, such as mypy and editors, where a checkout keeps its packages.

The package's own docstring explains the layout. ``./mk8s`` and ``setup.py`` run this module when they install.

- mypy and import-linter need every package in one directory, and get one of symbolic links.
- An editor takes a link for a second file with classes of its own, so it gets modules that re-export the real ones.
"""

import contextlib
import shutil
import sys
import sysconfig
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


def _main(links: str | Path = LINKS, site_packages: str = "") -> None:
    path_file = Path(site_packages or sysconfig.get_path("purelib"), "minik8s_links.pth")
    path_file.write_text(f"{reexport(link(Path(links)))}\n")


if __name__ == "__main__":
    _main(*sys.argv[1:])
