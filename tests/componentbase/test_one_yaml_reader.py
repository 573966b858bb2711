"""The product parses YAML only with componentbase.formats.reader, which limits aliases, depth and size."""

import re

from minik8s import checkout

PACKAGES = ("apiserver", "cli", "controllers", "etcd_raft", "kubelet", "minik8s", "proxy", "scheduler")
ALLOWED = (
    "minik8s/util/formats/reader/",
    "minik8s/util/formats/yamlwriter.py",  # only writes
    "minik8s/apimachinery/schema/gotypes.py",  # a maintainer's script that reads upstream's source tree
)
IMPORT = re.compile(r"^\s*(?:import|from) (?:yaml|ruamel)\b", re.MULTILINE)


def test_only_the_guarded_reader_imports_a_yaml_parser():
    files = [file for package in PACKAGES for file in (checkout.ROOT / package).rglob("*.py")]
    importers = [str(file.relative_to(checkout.ROOT)) for file in files if IMPORT.search(file.read_text())]
    assert "minik8s/util/formats/reader/events.py" in importers
    assert [file for file in importers if not file.startswith(ALLOWED)] == []
