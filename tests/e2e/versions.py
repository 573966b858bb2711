"""A copy of the code that stands for the next version."""

import shutil
from pathlib import Path

import pytest

from minik8s import TOP_LEVEL
from tests.e2e.running import ROOT


@pytest.fixture
def next_version(tmp_path: Path) -> Path:
    """Return a directory with a copy of minik8s that reports another version."""
    for name in ("minik8s", *TOP_LEVEL):
        # Other processes write bytecode meanwhile, to temporary files that they rename.
        shutil.copytree(ROOT / name, tmp_path / "next" / name, ignore=shutil.ignore_patterns("*.pyc.*"))
    release = tmp_path / "next" / "minik8s" / "apimachinery" / "release.py"
    release.write_text(f'{release.read_text()}BUILD += ".next"\n')
    return tmp_path / "next"
