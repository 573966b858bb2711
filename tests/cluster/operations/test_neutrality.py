"""Only Compose's provider knows Compose. The import contracts in pyproject.toml hold the rest of that rule."""

import re

from minik8s.checkout import source_path

#: Its name, in prose or in an identifier, and the signs by which a clone's cluster and its containers are known.
_COMPOSE = re.compile(r"compose|\bclone\b|_clone|clone_|\bis_external\b|TOOLBOX_VARIABLE|MK8S_TOOLBOX", re.IGNORECASE)


def test_operations_neither_name_compose_nor_test_for_it():
    files = sorted((source_path("cluster") / "operations").rglob("*.py"))
    lines = [f"{file.name}: {line.strip()}" for file in files for line in file.read_text().splitlines()]
    assert lines
    assert list(filter(_COMPOSE.search, lines)) == [], "ask the provider, or providers/placement.py"
