"""No source file but the reader parses YAML."""

import re

from minik8s import TOP_LEVEL
from tests.conftest import REPOSITORY

ALLOWED = (
    "util/formats/reader/",
    "util/formats/yamlwriter.py",
    "apimachinery/schema/gotypes.py",  # a maintainer's script that reads upstream's sources
    "etcd_raft/server/flags.py",  # the store may import none of our packages
)
IMPORT = re.compile(r"^\s*(import (\w+, )*|from )(yaml|ruamel)\b|^\s*(from|import) .*\byamlvalues\b", re.MULTILINE)


def test_only_the_reader_and_the_writer_import_a_yaml_library() -> None:
    packages = [REPOSITORY / name for name in ("minik8s", *TOP_LEVEL)]
    files = [file for package in packages for file in package.rglob("*.py")]
    importers = [
        str(file.relative_to(REPOSITORY)).removeprefix("minik8s/")
        for file in files
        if IMPORT.search(file.read_text("utf-8"))
    ]
    assert "util/formats/reader/events.py" in importers
    assert [name for name in importers if not name.startswith(ALLOWED)] == [], "use componentbase.formats.reader"
