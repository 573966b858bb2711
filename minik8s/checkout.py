"""Makes a checkout look like the wheel to tools that read imports without running them, such as editors and mypy.

``./mk8s`` runs ``python -m minik8s.checkout`` when it installs. That puts a ``minik8s`` directory of symbolic links
into the environment and onto its path. For an editable installation, ``setup.py`` passes two other directories: for
the links, and for the path file.
"""

import contextlib
import re
import sys
import sysconfig
from pathlib import Path

import minik8s

ROOT = Path(minik8s.__file__).resolve().parent.parent
LINKS = Path(sys.prefix, "links")


def source_path(name: str) -> Path:
    """Return where the checkout has ``minik8s/NAME``, such as ``kubelet/status/podstatus.py`` or ``cluster``."""
    return ROOT / name if name.partition("/")[0] in minik8s.TOP_LEVEL else ROOT / "minik8s" / name


def link(directory: Path = LINKS) -> Path:
    """Bring the links in ``directory/minik8s`` up to date, and return ``directory``."""
    names = {*minik8s.TOP_LEVEL, *(path.name for path in (ROOT / "minik8s").iterdir())} - {"__pycache__"}
    return _link(directory, names)


def _link(directory: Path, names: set[str]) -> Path:
    package = directory / "minik8s"
    package.mkdir(parents=True, exist_ok=True)
    for path in package.iterdir():
        if path.is_symlink() and (path.name not in names or path.readlink() != source_path(path.name)):
            path.unlink()
    for name in names:
        with contextlib.suppress(FileExistsError):
            (package / name).symlink_to(source_path(name))
    return directory


def with_repository_paths(output: str) -> str:
    """Replace paths through the links, in a tool's output, by the paths that git knows."""
    through_links = r"(?:\S*/links/|(?<!\S))minik8s/([\w/]+\.pyi?)"
    return re.sub(through_links, lambda path: str(source_path(path[1]).relative_to(ROOT)), output)


def _main(links: str | Path = LINKS, site_packages: str = "") -> None:
    # mypy needs every package in one directory. An editor finds the others in the checkout, by their own paths.
    components = _link(link(Path(links)) / "components", {"__init__.py", *minik8s.TOP_LEVEL})
    Path(site_packages or sysconfig.get_path("purelib"), "minik8s_links.pth").write_text(f"{components}\n")


if __name__ == "__main__":
    _main(*sys.argv[1:])
