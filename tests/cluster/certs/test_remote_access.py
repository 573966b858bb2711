"""Validation of the names and addresses given to ``--listen``."""

import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.planning import listen
from minik8s.componentbase.options import outgoing_address


def test_listen_names_are_deduplicated() -> None:
    given = ["192.0.2.7", "box.example", "192.0.2.7", "0.0.0.0"]
    assert listen.names(given) == ["192.0.2.7", "box.example", outgoing_address()]


@pytest.mark.parametrize("text", ["", "192.0.2", "192.0.2.256", "Box", "a b", "https://box.example", "::1"])
def test_listen_rejects_anything_but_a_dns_name_or_ipv4_address(text: str) -> None:
    with pytest.raises(ClusterError, match="neither a name nor an IPv4 address"):
        listen.names([text])
