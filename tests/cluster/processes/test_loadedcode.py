"""Which files a supervisor takes for its code."""

import os
import sys
from types import ModuleType

import pytest

from minik8s.cluster.processes.loadedcode import LoadedCode


@pytest.mark.parametrize(
    ("name", "path", "counts"),
    [("os", "lib/os.py", True), ("dependency", "site-packages/dependency.py", True), ("script", "script.py", False)],
)
def test_a_removed_python_or_dependency_counts_as_changed_code(tmp_path, monkeypatch, name, path, counts):
    file = tmp_path / path
    file.parent.mkdir(exist_ok=True)
    file.touch()
    os.utime(file, (0, 0))
    monkeypatch.setitem(sys.modules, name, sys.modules.get(name) or ModuleType(name))
    monkeypatch.setattr(sys.modules[name], "__file__", str(file), raising=False)
    loaded = LoadedCode("nothing")
    loaded.record()
    assert not loaded.has_changed()
    file.unlink()
    assert loaded.has_changed() == counts
