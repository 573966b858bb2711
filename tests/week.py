"""The modules that docs/design/week.md lists."""

import re

from tests.conftest import REPOSITORY


def days() -> dict[str, list[str]]:
    """Heading -> the modules listed below it."""
    _, *sections = re.split(r"^## ", (REPOSITORY / "docs/design/week.md").read_text(), flags=re.MULTILINE)
    found = {}
    for section in sections:
        listed = [line for line in section.splitlines() if line.startswith("- `")]
        if listed:
            found[section.splitlines()[0]] = [m for line in listed for m in re.findall(r"`([\w/]+\.py)`", line)]
    return found


def week_modules() -> list[str]:
    return [module.removeprefix("minik8s/") for modules in days().values() for module in modules]
