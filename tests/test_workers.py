from pathlib import PurePath

from tests import workers
from tests.conftest import REPOSITORY


def test_the_lists_name_what_exists() -> None:
    assert [place for place in (*workers.TOGETHER, *workers.FIRST) if not (REPOSITORY / place).exists()] == []


def test_files_that_share_a_cluster_are_one_unit_and_the_long_ones_come_first() -> None:
    assert workers.unit("tests/apiserver/fuzz/test_openapi.py") == "tests/apiserver/fuzz"
    assert workers.unit("tests/e2e/test_down.py") == "tests/e2e/test_down.py"
    paths = [file.relative_to(REPOSITORY).as_posix() for file in (REPOSITORY / "tests").rglob("test_*.py")]
    assert PurePath(min(paths, key=workers.rank)).is_relative_to(workers.FIRST[0])
    assert workers.rank("tests/scheduler/test_queue.py") == len(workers.FIRST)
