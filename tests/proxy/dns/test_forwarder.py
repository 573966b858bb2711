"""Tests for how the DNS forwarder chooses upstream resolvers."""

import time
from pathlib import Path

import pytest

from minik8s.proxy.dns import forwarder
from minik8s.proxy.dns.forwarder import Forwarder, name_servers


@pytest.mark.parametrize(
    ("text", "servers"),
    [
        (
            "# nameserver 9.9.9.9\nsearch a b\nnameserver 192.0.2.1\nnameserver\nnameserver 2001:db8::1 # b\n",
            ["192.0.2.1", "2001:db8::1"],
        ),
        ("options ndots:5\n", ["127.0.0.1"]),
        ("nameserver 127.0.0.53\n", ["192.0.2.53"]),  # systemd's stub answers its host alone
    ],
)
def test_name_servers_are_read_from_resolv_conf(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, text: str, servers: list[str]
) -> None:
    behind = tmp_path / "behind"
    behind.write_text("nameserver 192.0.2.53\n")
    monkeypatch.setattr(forwarder, "_BEHIND_STUB", behind)
    (tmp_path / "resolv.conf").write_text(text)
    assert name_servers(tmp_path / "resolv.conf") == servers


def test_forwarder_follows_changes_to_resolv_conf(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    now = [1000.0]
    monkeypatch.setattr(time, "monotonic", lambda: now[0])
    path = tmp_path / "resolv.conf"
    asks = Forwarder(path, "10.96.0.10")
    for servers in (["192.0.2.1"], ["192.0.2.2", "192.0.2.3"]):
        path.write_text("nameserver 10.96.0.10\n" + "".join(f"nameserver {server}\n" for server in servers))
        now[0] += 60
        asks._read_servers()
        assert asks._servers == servers
    path.unlink()  # while somebody writes it anew
    now[0] += 60
    asks._read_servers()
    assert asks._servers == ["192.0.2.2", "192.0.2.3"]
