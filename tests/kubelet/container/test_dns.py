from pathlib import Path

import pytest

from minik8s.kubelet.container.dns import ClusterDns, hosts_file, kernel_hostname, pod_dns, within_limits
from minik8s.net import resolvconf
from tests.kubelet.making import pod


@pytest.fixture
def cluster(tmp_path: Path) -> ClusterDns:
    host = tmp_path / "resolv.conf"
    host.write_text("# the host's\nnameserver 9.9.9.9\nsearch example.com\noptions edns0\n")
    return ClusterDns(("10.96.0.10",), "cluster.local", str(host))


def test_cluster_first_uses_the_cluster_dns_and_search_domains(cluster: ClusterDns) -> None:
    found = pod_dns(pod(), cluster)
    assert found.servers == ["10.96.0.10"]
    assert found.searches == ["default.svc.cluster.local", "svc.cluster.local", "cluster.local", "example.com"]
    assert found.options == ["ndots:5"]


def test_default_policy_and_host_network_use_the_host_resolver(cluster: ClusterDns) -> None:
    for of in (pod(dnsPolicy="Default"), pod(hostNetwork=True, dnsPolicy="ClusterFirst")):
        found = pod_dns(of, cluster)
        assert (found.servers, found.searches, found.options) == (["9.9.9.9"], ["example.com"], ["edns0"])
    assert pod_dns(pod(hostNetwork=True, dnsPolicy="ClusterFirstWithHostNet"), cluster).servers == ["10.96.0.10"]


@pytest.mark.parametrize(
    ("host", "behind_stub", "servers"),
    [
        ("127.0.0.53", "192.0.2.1", ["192.0.2.1"]),
        ("127.0.0.53", None, ["10.96.0.10"]),
        ("127.0.0.53", "127.0.0.1 fe80::1%2", ["10.96.0.10"]),
        ("127.0.1.1", "192.0.2.1", ["10.96.0.10"]),
        ("::1 192.0.2.2", None, ["192.0.2.2"]),
        ("", None, ["10.96.0.10"]),
    ],
)
def test_default_pods_get_no_loopback_nameserver(cluster, tmp_path, monkeypatch, host, behind_stub, servers):
    monkeypatch.setattr(resolvconf, "BEHIND_STUB", tmp_path / "behind")
    for path, names in ((Path(cluster.resolv_conf), host), (resolvconf.BEHIND_STUB, behind_stub)):
        if names is not None:
            path.write_text("search .\n" + "".join(f"nameserver {name}\n" for name in names.split()))
    found = pod_dns(pod(dnsPolicy="Default"), cluster)
    assert (found.servers, found.searches) == (servers, [])
    assert pod_dns(pod(hostNetwork=True), cluster).servers == host.split()


def test_cluster_first_falls_back_to_the_host_resolver_without_cluster_dns(cluster: ClusterDns) -> None:
    assert pod_dns(pod(), ClusterDns((), "cluster.local", cluster.resolv_conf)).servers == ["9.9.9.9"]


def test_dns_config_extends_and_overrides_the_policy(cluster: ClusterDns) -> None:
    own = {
        "nameservers": ["1.1.1.1"],
        "searches": ["my.dom"],
        "options": [{"name": "ndots", "value": "2"}, {"name": "rotate"}],
    }
    found = pod_dns(pod(dnsConfig=own), cluster)
    assert found.servers == ["10.96.0.10", "1.1.1.1"]
    assert found.searches[-1] == "my.dom"
    assert found.options == ["ndots:2", "rotate"]
    alone = pod_dns(pod(dnsPolicy="None", dnsConfig=own), cluster)
    assert (alone.servers, alone.searches) == (["1.1.1.1"], ["my.dom"])


def test_the_hosts_file_names_the_pod_and_its_aliases() -> None:
    of = pod(hostname="h", subdomain="s", hostAliases=[{"ip": "1.2.3.4", "hostnames": ["a", "b"]}])
    lines = hosts_file(of, ["10.0.0.5"], "cluster.local").splitlines()
    assert lines[0] == "# Kubernetes-managed hosts file."
    assert "10.0.0.5\th.s.default.svc.cluster.local\th" in lines
    assert lines[-1] == "1.2.3.4\ta\tb"


def test_long_hostname_is_truncated_to_a_dns_label() -> None:
    long = pod(name="x" * 62 + "-y")
    assert kernel_hostname(long, "cluster.local", "n1") == "x" * 62
    assert kernel_hostname(pod(hostNetwork=True), "cluster.local", "n1") == "n1"
    assert (
        kernel_hostname(pod(hostname="h", hostnameOverride="db.example.com"), "cluster.local", "n1") == "db.example.com"
    )
    fqdn = pod(hostname="h", subdomain="s", setHostnameAsFQDN=True)
    assert kernel_hostname(fqdn, "cluster.local", "n1") == "h.s.default.svc.cluster.local"


@pytest.mark.parametrize(
    ("extra", "servers", "searches", "warning"),
    [
        ({"nameservers": ["192.0.2.1", "192.0.2.2"]}, 3, 4, ""),
        ({"nameservers": ["192.0.2.1", "192.0.2.2", "192.0.2.3"]}, 3, 4, "line is: 10.96.0.10 192.0.2.1 192.0.2.2"),
        ({"searches": [f"s{number}" for number in range(28)]}, 1, 32, ""),
        ({"searches": [f"s{number}" for number in range(29)]}, 1, 32, " s26 s27"),
        ({"searches": [letter * 250 for letter in "abcdefgh"]}, 1, 11, "g" * 250),
        ({"searches": ["a" * 254, "b"]}, 1, 5, "example.com b"),
    ],
)
def test_what_a_resolver_would_not_read_is_cut_with_a_warning(cluster, extra, servers, searches, warning):
    found, warnings = within_limits(pod_dns(pod(dnsConfig=extra), cluster))
    assert (len(found.servers), len(found.searches)) == (servers, searches)
    assert [text.endswith(warning) for text in warnings] == ([True] if warning else [])


def test_an_option_with_an_empty_value_has_no_colon(cluster: ClusterDns) -> None:
    own = {"options": [{"name": "single-request-reopen", "value": ""}]}
    assert pod_dns(pod(dnsConfig=own), cluster).options == ["ndots:5", "single-request-reopen"]


def test_the_hosts_options_add_up_and_only_search_gives_domains(cluster: ClusterDns) -> None:
    text = b"# caf\xe9\nsearch a.example. b.example\noptions ndots:2 edns0\noptions ndots:3 rotate\ndomain c.example\n"
    Path(cluster.resolv_conf).write_bytes(text)
    found = pod_dns(pod(hostNetwork=True), cluster)
    assert (found.searches, found.options) == (["a.example", "b.example"], ["ndots:3", "edns0", "rotate"])


def test_empty_flags_disable_the_cluster_domain_and_the_hosts_resolver(cluster: ClusterDns) -> None:
    assert pod_dns(pod(), ClusterDns(cluster.servers, "", cluster.resolv_conf)).searches == ["example.com"]
    found = pod_dns(pod(dnsPolicy="Default"), ClusterDns(cluster.servers, "cluster.local", ""))
    assert (found.servers, found.searches) == (["127.0.0.1"], ["."])
