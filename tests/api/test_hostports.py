"""Host port conflicts between pods."""

import pytest

from minik8s.api.hostports import HostPort, conflict

EVERYWHERE: HostPort = ("0.0.0.0", "TCP", 80)


@pytest.mark.parametrize(
    ("wanted", "taken", "result"),
    [
        (EVERYWHERE, EVERYWHERE, True),
        (EVERYWHERE, ("10.0.0.1", "TCP", 80), True),
        (("10.0.0.1", "TCP", 80), EVERYWHERE, True),
        (("10.0.0.1", "TCP", 80), ("10.0.0.1", "TCP", 80), True),
        (("10.0.0.1", "TCP", 80), ("10.0.0.2", "TCP", 80), False),
        (EVERYWHERE, ("0.0.0.0", "UDP", 80), False),
        (EVERYWHERE, ("0.0.0.0", "TCP", 81), False),
    ],
)
def test_host_ports_conflict_by_address_protocol_and_number(wanted: HostPort, taken: HostPort, result: bool) -> None:
    other: HostPort = ("10.0.0.9", "SCTP", 1)
    assert conflict([other, wanted], [taken]) is result
    assert not conflict([], [taken])
    assert not conflict([wanted], [])
