"""Reads ``dependencies.lock``. ``python lock.py DIRECTORY [EXTRA...]``, which stands alone, prints its requirements."""

import sys
import tomllib
from pathlib import Path

FILE = "dependencies.lock"


def ranges(root: Path) -> dict[str, list[str]]:
    """Return the requirements of the checkout ``root`` by group."""
    project = tomllib.loads((root / "pyproject.toml").read_text("utf-8"))["project"]
    return {"base": project["dependencies"], "pip": ["pip"], "uv": ["uv>=0.13,<1"], **project["optional-dependencies"]}


def pins(root: Path, groups: list[str]) -> list[str]:
    """Return the groups' lines of a requirements file, with hashes. Raises ValueError if the lock is out of date."""
    lock = tomllib.loads((root / FILE).read_text("utf-8"))
    if lock.get("ranges") != ranges(root) or "hashes" not in lock:
        raise ValueError(f"{FILE} does not match pyproject.toml: run .venv/bin/python -m tests.installer.renew")
    unique = dict.fromkeys(pin for group in groups for pin in lock["pins"][group])
    return [" --hash=".join([pin, *lock["hashes"][pin.split()[0]]]) for pin in unique]


if __name__ == "__main__":
    print(*pins(Path(sys.argv[1]), ["base", *sys.argv[2:]]), sep="\n")
