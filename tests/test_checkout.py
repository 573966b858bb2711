"""Editors are led to the components' own files."""

import subprocess
import sys

import pytest

from minik8s import checkout


@pytest.fixture
def root(tmp_path, monkeypatch):
    root = tmp_path / "it's a clone"
    for package in ("minik8s", "scheduler"):
        (root / package).mkdir(parents=True)
        (root / package / "__init__.py").touch()
    (root / "scheduler/node.py").write_text("_LIMIT = 1\ntry:\n    pass\nfinally:\n    pass\ndef _fits(): ...\n")
    monkeypatch.setattr(checkout, "ROOT", root)
    return root


def test_a_search_among_the_links_finds_the_real_file(root, tmp_path):
    checkout._main(tmp_path / "links", str(tmp_path))
    script = (
        "import importlib.machinery, site, sys; site.addsitedir(sys.argv[1]); "
        "print(importlib.machinery.PathFinder.find_spec('scheduler', [sys.path[-1] + '/minik8s']).origin)"
    )
    output = subprocess.check_output([sys.executable, "-IS", "-c", script, tmp_path], text=True)
    assert output == f"{root}/scheduler/__init__.py\n"


def test_reexports_have_private_names_and_follow_a_renamed_module(root, tmp_path):
    package = checkout.link(tmp_path / "links") / "reexports/minik8s/scheduler"
    assert (package / "node.py").read_text().splitlines()[1:] == [
        "from scheduler.node import *",
        "from scheduler.node import _LIMIT as _LIMIT",
        "from scheduler.node import _fits as _fits",
    ]
    (root / "scheduler/node.py").rename(root / "scheduler/host.py")
    checkout.link(tmp_path / "links")
    assert {path.name for path in package.iterdir()} == {"__init__.py", "host.py"}
    assert (package / "__init__.py").read_text().endswith("from scheduler import host as host\n")
