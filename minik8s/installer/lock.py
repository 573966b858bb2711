"""Reads ``dependencies.lock``: the tested version of every package, with the hashes of its files.

The file has three tables. ``ranges`` repeats the requirements of ``pyproject.toml`` from which it was made, and
``pins`` has what they resolved to, both by group: ``base``, an extra, or ``pip``. ``hashes`` is by ``name==version``.

As a program, ``python lock.py DIRECTORY [EXTRA...]`` prints a requirements file. The Dockerfile copies only this
module, so it imports nothing from minik8s.
"""

import sys
import tomllib
from pathlib import Path
from typing import Any

FILE = "dependencies.lock"
OLDEST_PYTHON = (3, 11)
NEWEST_PYTHON = (3, 15)


class DoesNotFit(Exception):
    """The lock file cannot be used here. The message says why."""


def ranges(root: Path) -> dict[str, list[str]]:
    """Return the requirements of the checkout ``root`` by group."""
    project = tomllib.loads((root / "pyproject.toml").read_text(encoding="utf-8"))["project"]
    return {"base": project["dependencies"], "pip": ["pip"], **project["optional-dependencies"]}


def pins(root: Path, groups: list[str], python: tuple[int, int] = sys.version_info[:2]) -> list[str]:
    """Return the lines of a requirements file, with hashes, for ``base`` and ``groups``. Raises :class:`DoesNotFit`."""
    lock = read(root)
    groups = ["base", *groups]
    current = ranges(root)
    if any(lock["ranges"].get(group) != current[group] for group in groups):
        raise DoesNotFit(f"{FILE} was made from other dependencies than pyproject.toml has")
    if not OLDEST_PYTHON <= python <= NEWEST_PYTHON:
        raise DoesNotFit(f"{FILE} is not for Python {python[0]}.{python[1]}")
    unique = dict.fromkeys(pin for group in groups for pin in lock["pins"][group])
    return [" --hash=".join([pin, *lock["hashes"][release(pin)]]) for pin in unique]


def read(root: Path) -> dict[str, Any]:
    """Parse the lock file. Raises :class:`DoesNotFit` if there is none, and ValueError if it is damaged."""
    try:
        lock = tomllib.loads((root / FILE).read_text(encoding="utf-8"))
    except FileNotFoundError:
        raise DoesNotFit(f"there is no {FILE}") from None
    except ValueError as error:
        raise ValueError(f"{root / FILE} is damaged ({error}): restore it with git") from None
    if lock.keys() != {"ranges", "pins", "hashes"}:
        raise ValueError(f"{root / FILE} is incomplete: restore it with git")
    return lock


def release(line: str) -> str:
    """Return the ``name==version`` of a pin, without its marker and hashes."""
    return line.split()[0]


def fallback_notice(reason: object) -> str:
    return f"{reason}: installing the newest versions that pyproject.toml allows, which may be untested"


def main(directory: str, *extras: str) -> None:
    root = Path(directory)
    try:
        lines = pins(root, list(extras))
    except DoesNotFit as reason:
        print(f"mk8s: {fallback_notice(reason)}", file=sys.stderr)
        lines = [line for group in ("base", *extras) for line in ranges(root)[group]]
    print(*lines, sep="\n")


if __name__ == "__main__":
    main(*sys.argv[1:])
