"""Makes a checkout look like the wheel to tools that read imports without running them, such as editors and mypy.

``./mk8s`` runs ``python -m minik8s.checkout`` when it installs. That puts a ``minik8s`` directory of symbolic links
into the environment and onto its path.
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
    package = directory / "minik8s"
    package.mkdir(parents=True, exist_ok=True)
    names = {*minik8s.TOP_LEVEL, *(path.name for path in (ROOT / "minik8s").iterdir())} - {"__pycache__"}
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


if __name__ == "__main__":
    Path(sysconfig.get_path("purelib"), "minik8s_links.pth").write_text(f"{link()}\n")
