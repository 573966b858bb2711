import logging
from collections.abc import Iterator
from pathlib import Path

import pytest

from minik8s.kubeclient.leaderelection import LostLeadership
from minik8s.scheduler.__main__ import main
from minik8s.scheduler.options import read


@pytest.fixture(autouse=True)
def logging_as_before() -> Iterator[None]:
    """Restore the logging setup after the test, because ``main`` points it at the test's captured stderr."""
    root = logging.getLogger()
    handlers, level = root.handlers[:], root.level
    yield
    root.handlers[:] = handlers
    root.setLevel(level)


def test_flags_are_spelled_as_upstream_spells_them() -> None:
    options = read(
        ["--kubeconfig=/k", "--leader-elect=false", "--leader-elect-lease-duration", "1m30s", "--secure-port=0", "-v=4"]
    )
    assert (options.kubeconfig, options.leader_elect, options.leader_elect_lease_duration) == ("/k", False, 90.0)
    assert (options.secure_port, options.verbosity) == (0, 4)
    assert read(["--leader-elect"]).leader_elect is True


def test_missing_kubeconfig_prints_a_one_line_error(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert main([f"--kubeconfig={tmp_path}/none", "--secure-port=0"]) == 1
    assert capsys.readouterr().err.strip().splitlines()[-1].startswith("error: no kubeconfig: ")


def test_an_unknown_flag_is_refused() -> None:
    with pytest.raises(SystemExit):
        main(["--nonsense"])


def test_lost_leadership_prints_a_one_line_error(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    async def run(_options: object) -> None:
        raise LostLeadership("lease kube-scheduler not renewed within 10 s")

    monkeypatch.setattr("minik8s.scheduler.component.run", run)
    assert main([f"--kubeconfig={tmp_path}/none", "--secure-port=0"]) == 1
    assert capsys.readouterr().err.strip() == "error: lease kube-scheduler not renewed within 10 s"
