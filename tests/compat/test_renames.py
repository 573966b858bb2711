"""Each kind of row in the rename tables keeps an old name working."""

import dataclasses
import importlib
import runpy
import sys

import pytest

import minik8s
from minik8s.compat import RenameFinder

SOURCE = """
import dataclasses

@dataclasses.dataclass
class Waiter:
    timeout: float = 1

    def run(self):
        return self.timeout

    @classmethod
    async def create(cls, timeout):
        return cls(timeout)

class Former:
    def twice(self):
        return 2 * self.timeout

if __name__ == "__main__":
    print("ran as a program")
"""
ROWS = """\
module sample.old sample.new
name sample.new:Patient sample.new:Waiter
member sample.new:Waiter.patience timeout
member sample.new:Waiter.carry_out run
member sample.new:Waiter.twice sample.new:Former.twice
argument sample.new:Waiter.patience timeout
argument sample.new:Waiter.create.patience timeout
"""


@pytest.fixture(autouse=True)
def sample(tmp_path, monkeypatch):
    for name, text in {"code/sample/__init__.py": "", "code/sample/new.py": SOURCE, "rows/sample.txt": ROWS}.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    monkeypatch.setattr(minik8s, "__path__", [*minik8s.__path__, str(tmp_path / "code")])
    monkeypatch.setattr(sys, "meta_path", [RenameFinder(str(tmp_path / "rows")), *sys.meta_path])
    yield
    for name in [name for name in sys.modules if name.startswith("minik8s.sample")]:
        del sys.modules[name]
    del minik8s.sample


def test_old_module_and_class_names_give_the_same_objects():
    from minik8s.sample import new, old

    assert old is new
    assert old.Patient is new.Waiter
    assert not hasattr(new, "never_there")


async def test_old_members_and_keywords_reach_the_new_ones():
    cls = importlib.import_module("minik8s.sample.new").Waiter
    waiter = cls(patience=2)
    assert (waiter.timeout, waiter.patience, waiter.carry_out()) == (2, 2, 2)
    assert waiter.twice() == cls.twice(waiter) == 4
    waiter.patience = 3
    assert waiter == cls(3) == await cls.create(patience=3) == dataclasses.replace(cls(), patience=3)


def test_an_old_module_name_runs_as_a_program(capsys):
    runpy.run_module("minik8s.sample.old", run_name="__main__")
    assert capsys.readouterr().out == "ran as a program\n"
