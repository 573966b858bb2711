"""When certificate signing requests are deleted."""

import base64
import time
from pathlib import Path
from typing import Any

from minik8s.apimachinery.meta import format_time
from minik8s.controllers.certificates.cleaner import should_delete
from tests.apiserver.harness import Pki

HOUR, DAY = 3600.0, 86400.0
NOW = time.time()


def request(age: float, *conditions: tuple[str, float], certificate: bytes = b"") -> dict[str, Any]:
    status: dict[str, Any] = {
        "conditions": [{"type": t, "status": "True", "lastUpdateTime": format_time(NOW - a)} for t, a in conditions]
    }
    if certificate:
        status["certificate"] = base64.b64encode(certificate).decode()
    return {"metadata": {"name": "r", "creationTimestamp": format_time(NOW - age)}, "status": status}


def test_pending_csr_is_deleted_after_a_day() -> None:
    assert not should_delete(request(DAY - 60), NOW)
    assert should_delete(request(DAY + 60), NOW)


def test_denied_or_failed_csr_is_deleted_after_an_hour() -> None:
    for type_ in ("Denied", "Failed"):
        assert not should_delete(request(2 * DAY, (type_, HOUR - 60)), NOW)
        assert should_delete(request(2 * DAY, (type_, HOUR + 60)), NOW)


def test_approved_csr_is_deleted_after_an_hour_once_signed() -> None:
    assert not should_delete(request(2 * DAY, ("Approved", 2 * HOUR)), NOW)
    assert should_delete(request(2 * DAY, ("Approved", 2 * HOUR), certificate=b"any"), NOW)
    assert not should_delete(request(2 * DAY, ("Approved", HOUR / 2), certificate=b"any"), NOW)


def test_csr_with_an_expired_certificate_is_deleted_immediately(tmp_path: Path) -> None:
    certificate = Pki(tmp_path).issue("c", "jane")[0].read_bytes()  # for a day
    assert not should_delete(request(60, ("Approved", 60), certificate=certificate), NOW)
    later = NOW + 2 * DAY
    fresh = request(-2 * DAY, ("Approved", -2 * DAY), certificate=certificate)
    assert should_delete(fresh, later)
