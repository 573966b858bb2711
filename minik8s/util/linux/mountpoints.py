"""Creates the place for a bind mount."""

import os
from pathlib import Path


def make(target: str, *, is_directory: bool) -> None:
    """Create ``target`` as a directory or an empty file, with its parents, unless it exists."""
    if is_directory:
        os.makedirs(target, exist_ok=True)
    elif not os.path.exists(target):
        os.makedirs(os.path.dirname(target), exist_ok=True)
        Path(target).touch()
