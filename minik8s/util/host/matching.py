"""Lists files by a pattern, in directories that may be removed meanwhile."""

import glob
from pathlib import Path


def matching(folder: Path, pattern: str) -> list[Path]:
    """Like ``folder.glob(pattern)``, which before Python 3.13 raises an error if a directory vanishes under it."""
    return [folder / name for name in glob.glob(pattern, root_dir=folder, include_hidden=True)]
