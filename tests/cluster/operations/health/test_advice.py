"""``up`` and ``status`` advise only what follows from the evidence, and what works on this machine."""

import datetime
import errno
import ssl
from unittest.mock import Mock

import pytest

from minik8s.cluster.certs import validity
from minik8s.cluster.certs.certificates import Pki, Request
from minik8s.cluster.operations.health import crashes, status
from minik8s.cluster.operations.machines import CONTROL_PLANE, Machine
from minik8s.cluster.state.spec import Spec
from minik8s.componentbase.exitcause import describe

FLAGS = ["--v=2", "--audit-log-path=/my logs/audit", "--profiling"]
UNKNOWN = "no more is known"


@pytest.mark.parametrize("flags", [FLAGS, ["-c", f"exec python {' '.join(FLAGS)}"]], ids=["words", "Compose"])
@pytest.mark.parametrize(
    ("line", "advice"),
    [
        (describe(OSError(errno.EACCES, "any words", "/my logs/audit")), "that concerns --audit-log-path"),
        (describe(OSError(errno.ENOSPC, "any words", "/my logs/audit")), "its disk has no space"),
        (describe(OSError(errno.EACCES, "try --v", "/other")), UNKNOWN),
        (describe(ssl.SSLError(errno.ENOMEM, "a number of OpenSSL's")), UNKNOWN),
        ("apiserver: error: argument --v: not a number", "that concerns --v"),
        ("I0102 07:00:00.000 7 apiserver] --profiling has no effect", UNKNOWN),
    ],
)
def test_advice_on_a_crash_follows_its_recorded_cause(flags, line, advice):
    assert crashes.advice(Mock(advice=Mock(editable_flags=lambda _: flags)), "apiserver-0", line).startswith(advice)


@pytest.mark.parametrize(
    ("name", "member", "is_node_ready", "is_advised"),
    [
        ("far", "down", False, True),
        ("far", "up", False, False),
        ("far", "down", True, False),
        ("node-1", "down", False, False),
    ],
)
def test_removal_is_advised_only_for_another_machine_that_shows_no_life(name, member, is_node_ready, is_advised):
    report = status.Status("shop", "", "", nodes=[status.NodeRow(name, is_node_ready, "", "")])
    plane = Machine(name, CONTROL_PLANE, "192.0.2.1", False, [name], {"etcd": member})
    assert ("node remove" in status._unready_control_plane(plane, report, Spec("shop"))) == is_advised


def test_a_worker_whose_certificate_has_expired_must_join_anew(tmp_path, monkeypatch):
    pki = Pki(tmp_path)
    pki.authority("ca", "test")
    pki.ensure(Request("kubelet-far", "far", client=True))
    assert validity.of_worker(tmp_path, "shop") == ""
    monkeypatch.setattr(validity, "_now", lambda: datetime.datetime.now(datetime.UTC) + datetime.timedelta(days=400))
    problem = validity.of_worker(tmp_path, "shop")
    assert "kubelet-far.crt has expired" in problem
    assert "join the cluster anew" in problem
