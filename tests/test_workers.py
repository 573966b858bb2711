from types import SimpleNamespace

import pytest

from tests import workers
from tests.conftest import REPOSITORY


def test_the_lists_name_what_exists() -> None:
    assert [place for place in workers.TOGETHER if not (REPOSITORY / place).exists()] == []


def test_files_that_share_a_cluster_are_one_unit_and_the_long_ones_come_first() -> None:
    assert workers.unit("tests/apiserver/fuzz/test_openapi.py") == "tests/apiserver/fuzz"
    assert workers.unit("tests/e2e/test_down.py") == "tests/e2e/test_down.py"
    assert workers.rank("tests/outages/test_outages.py") < workers.rank("tests/scheduler/backend/test_queue.py") == 0
    assert workers.rank("tests/e2e/compose/test_1_start.py") == workers.rank("tests/e2e/compose/test_6_image.py")


@pytest.mark.parametrize(
    ("cores", "gibibytes", "quota", "expected"),
    [(2, 24, "max", 4), (6, 24, "max", 12), (6, 4, "max", 4), (64, 256, "max", 16), (64, 256, "150000", 4)],
)
def test_workers_follow_the_cores_the_memory_and_a_containers_quota(
    tmp_path, monkeypatch, cores, gibibytes, quota, expected
):
    (tmp_path / "cpu.max").write_text(f"{quota} 100000\n")
    monkeypatch.setattr(workers, "_CPU_QUOTA", tmp_path / "cpu.max")
    monkeypatch.setattr(workers.system, "cpu_count", lambda: cores)
    monkeypatch.setattr(workers.psutil, "virtual_memory", lambda: SimpleNamespace(total=gibibytes << 30))
    assert workers.count() == expected
