"""Runs a quick, clock-dependent part of the suite on unusual dates."""

import subprocess

import pytest

from tests.anyday import command, environment
from tests.conftest import REPOSITORY

CHOSEN = (
    "tests/apimachinery/test_meta.py",
    "tests/apiserver/authentication",
    "tests/apiserver/kubectl_matrix",
    "tests/cli/describers",
    "tests/cli/local",
    "tests/cli/printers",
    "tests/cli/resource",
    "tests/cli/util",
    "tests/cluster/certs/test_certificates.py",
    "tests/componentbase/test_flags.py",
    "tests/controllers/certificates",
    "tests/controllers/test_cronjob.py",
    "tests/controllers/test_job.py",
    "tests/controllers/util/test_nodehealth.py",
    "tests/kubelet/container",
    "tests/kubelet/kuberuntime",
    "tests/kubelet/pleg",
    "tests/kubelet/status",
    "tests/kubelet/test_admission.py",
    "tests/kubelet/probes",
    "tests/kubelet/server/test_logs.py",
    "tests/kubelet/volumes/test_atomic.py",
    "tests/kubelet/volumes/test_manager.py",
    "tests/kubelet/volumes/test_pvc.py",
)
#: Each run goes over midnight into another month, or year.
DAYS = {
    "a leap day": ("2028-02-28 23:59:55", "Pacific/Kiritimati"),
    "a new year": ("2029-12-31 23:59:55", "America/St_Johns"),
}


@pytest.mark.binary("faketime")
@pytest.mark.parametrize("day", ["a leap day", pytest.param("a new year", marks=pytest.mark.matrix)])
def test_clock_dependent_tests_pass_on_another_day(day: str) -> None:
    moment, zone = DAYS[day]
    # Go programs see the real date, so they and our components would reject each other's certificates.
    chosen = [*CHOSEN, "-q", "-m", "not binary and not docker and not cluster"]
    # pytest captures the output, and so shows it after a timeout too.
    ran = subprocess.run(command(moment, *chosen), env=environment(zone), cwd=REPOSITORY)
    assert ran.returncode == 0
