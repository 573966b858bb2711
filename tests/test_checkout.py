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
    (root / "scheduler/node.py").write_text("def fits(): ...\n")
    monkeypatch.setattr(checkout, "ROOT", root)
    return root


def test_the_path_file_leads_through_a_reexport_to_the_real_file(root, tmp_path):
    checkout.link_for_tools(tmp_path / "links", tmp_path)
    script = (
        "import site, sys; site.addsitedir(sys.argv[1]); sys.path.append(sys.argv[2]); "
        "from minik8s.scheduler.node import fits; print(fits.__code__.co_filename)"
    )
    output = subprocess.check_output([sys.executable, "-IS", "-c", script, tmp_path, root], text=True)
    assert output == f"{root}/scheduler/node.py\n"


def test_reexports_follow_a_renamed_module(root, tmp_path):
    package = checkout.reexport(tmp_path / "links") / "minik8s/scheduler"
    assert {path.name for path in package.iterdir()} == {"__init__.py", "node.py"}
    (root / "scheduler/node.py").rename(root / "scheduler/host.py")
    checkout.reexport(tmp_path / "links")
    assert {path.name for path in package.iterdir()} == {"__init__.py", "host.py"}
