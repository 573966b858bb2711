"""What a dual-stack cluster needs of its host."""

from minik8s.cluster.host.networking import ipv6


def test_without_iptables_nftables_must_work_for_ipv6_too(monkeypatch, tmp_path):
    monkeypatch.setattr(ipv6, "_CONF", tmp_path)
    monkeypatch.setattr(ipv6.xtables, "error", lambda version=4: "there is no iptables")
    monkeypatch.setattr(ipv6.nfttrial, "error", lambda version=4: "no fib" if version == 6 else "")
    assert ipv6.missing() == "it needs a packet filter, but no fib, and there is no iptables"
