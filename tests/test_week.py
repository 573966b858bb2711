"""Every module that docs/design/week.md lists exists."""

from minik8s.checkout import source_path
from tests.week import days, week_modules


def test_every_listed_module_exists_and_is_listed_once():
    assert len(days()) == 5
    listed = week_modules()
    assert len(listed) == len(set(listed)) > 0
    assert [module for module in listed if not source_path(module).is_file()] == []
