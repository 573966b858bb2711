"""Table-driven tests of the zone against the Kubernetes DNS specification."""

import pytest

from minik8s.proxy.dns.zone import Zone
from tests.proxy.dns.cluster import endpoint, endpoint_slice, headless, zone, zone_of

NXDOMAIN, NODATA = "NXDOMAIN", ""


def said(found: Zone, name: str, kind: str) -> str:
    """The records' values in one line; only of an alias the kind, too."""
    answer = found.find(name, kind)
    if answer is None:
        return "elsewhere"
    if not answer.exists:
        assert not answer.records
        return NXDOMAIN
    values = [" ".join(map(str, r.value)) if isinstance(r.value, tuple) else r.value for r in answer.records]
    return ", ".join([*values, *(["..."] if answer.elsewhere else [])])


@pytest.mark.parametrize(
    ("name", "kind", "expected"),
    [
        # Services with an address
        ("hello.default.svc", "A", "10.96.1.1"),
        ("hello.shop.svc", "A", "10.96.1.2"),
        ("hello.default.svc", "AAAA", NODATA),
        ("hello.default.svc", "MX", NODATA),
        ("dual.default.svc", "A", "10.96.1.3"),
        ("dual.default.svc", "AAAA", "fd00::3"),
        ("hello.none.svc", "A", NXDOMAIN),
        ("none.default.svc", "A", NXDOMAIN),
        ("_http._tcp.hello.default.svc", "SRV", "0 100 80 hello.default.svc.cluster.local"),
        ("_stats._udp.hello.default.svc", "SRV", "0 100 9 hello.default.svc.cluster.local"),
        ("_stats._tcp.hello.default.svc", "SRV", NXDOMAIN),
        ("_http._tcp.hello.default.svc", "A", "10.96.1.1"),
        ("http.tcp.hello.default.svc", "SRV", "0 100 80 hello.default.svc.cluster.local"),
        ("dual.default.svc", "SRV", "0 50 80 dual.default.svc.cluster.local"),
        ("a._http._tcp.hello.default.svc", "SRV", NXDOMAIN),
        # headless ones: ready endpoints, by their hostname or address
        ("web.default.svc", "A", "10.244.0.2, 10.244.1.2"),
        ("web.default.svc", "AAAA", "fd00::2"),
        ("web-0.web.default.svc", "A", "10.244.0.2"),
        ("web-0.web.default.svc", "AAAA", "fd00::2"),
        ("10-244-1-2.web.default.svc", "A", "10.244.1.2"),
        ("web-2.web.default.svc", "A", NXDOMAIN),
        ("starting.default.svc", "A", NXDOMAIN),
        ("portless.default.svc", "A", "10.244.0.8"),
        ("db-0.portless.default.svc", "A", "10.244.0.8"),
        (
            "_http._tcp.web.default.svc",
            "SRV",
            "0 33 8080 web-0.web.default.svc.cluster.local, 0 33 8080 10-244-1-2.web.default.svc.cluster.local",
        ),
        # aliases
        ("shopping.default.svc", "CNAME", "hello.shop.svc.cluster.local"),
        ("shopping.default.svc", "A", "hello.shop.svc.cluster.local, 10.96.1.2"),
        ("twice.default.svc", "A", "shopping.default.svc.cluster.local, hello.shop.svc.cluster.local, 10.96.1.2"),
        ("outside.default.svc", "A", "www.example.com, ..."),
        ("by-address.default.svc", "A", NXDOMAIN),
        ("round.default.svc", "A", NODATA),
        ("dangling.default.svc", "A", NODATA),
        ("shopping.default.svc", "AAAA", NODATA),
        ("shopping.default.svc", "SRV", NODATA),
        ("outside.default.svc", "TXT", NODATA),
        # hand-written slices
        ("several.default.svc", "A", "10.244.2.1, 10.244.2.2"),
        ("10-244-2-2.several.default.svc", "A", "10.244.2.2"),
        ("fd00--0.several.default.svc", "AAAA", "fd00::"),
        ("_any._tcp.several.default.svc", "A", "10.244.2.1, 10.244.2.2"),
        ("_any._tcp.several.default.svc", "SRV", NODATA),
        ("named.default.svc", "A", "db.example.com, ..."),
        ("named.default.svc", "CNAME", "db.example.com"),
        ("named.default.svc", "SRV", NODATA),
        ("aliases.default.svc", "A", "a.example.com, hello.shop.svc.cluster.local, 10.96.1.2, b.example.com, ..."),
        ("aliases.default.svc", "CNAME", "a.example.com"),
        ("mixed.default.svc", "AAAA", "db.example.com, ..."),
        ("mixed.default.svc", "SRV", "0 100 80 10-244-3-1.mixed.default.svc.cluster.local"),
        # pods
        ("10-244-0-2.none.pod", "A", NXDOMAIN),
        ("10-244-0-2.bare.pod", "A", "10.244.0.2"),
        ("none.pod", "A", NXDOMAIN),
        ("bare.svc", "A", NODATA),
        ("10-244-0-2.default.pod", "A", "10.244.0.2"),
        ("10-244-0-2.default.pod", "AAAA", NODATA),
        ("fd00--2.default.pod", "AAAA", "fd00::2"),
        ("10-244-0-256.default.pod", "A", NXDOMAIN),
        # the zone itself
        ("dns-version", "TXT", "1.1.0"),
        ("dns-version", "A", NODATA),
        ("ns.dns", "A", "10.96.0.10"),
        ("default.svc", "A", NODATA),
        ("none.svc", "A", NXDOMAIN),
        ("svc", "A", NODATA),
        ("default.pod", "A", NODATA),
        ("hello", "A", NXDOMAIN),
    ],
)
def test_records_follow_the_kubernetes_dns_specification(name: str, kind: str, expected: str) -> None:
    assert said(zone(), f"{name}.cluster.local", kind) == expected


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("1.1.96.10.in-addr.arpa", "hello.default.svc.cluster.local"),
        ("2.0.244.10.in-addr.arpa", "web-0.web.default.svc.cluster.local"),
        ("3.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.d.f.ip6.arpa", "dual.default.svc.cluster.local"),
        ("2.1.244.10.in-addr.arpa", "10-244-1-2.web.default.svc.cluster.local"),  # has no hostname
        ("3.1.244.10.in-addr.arpa", "elsewhere"),  # is not ready
        ("2.2.244.10.in-addr.arpa", "10-244-2-2.several.default.svc.cluster.local"),
        ("1.2.0.192.in-addr.arpa", "elsewhere"),
        ("96.10.in-addr.arpa", "elsewhere"),
        ("x.ip6.arpa", "elsewhere"),
    ],
)
def test_reverse_lookup_returns_ptr_records(name: str, expected: str) -> None:
    assert said(zone(), name, "PTR") == expected


def test_names_outside_the_cluster_domain_are_not_in_the_zone() -> None:
    for name in ("example.com", "local", "notcluster.local", ""):
        assert said(zone(), name, "A") == "elsewhere"


def test_targets_addresses_are_included_as_additional_records() -> None:
    answer = zone().find("_http._tcp.web.default.svc.cluster.local", "SRV")
    assert answer is not None
    assert {(r.name.partition(".")[0], r.kind, r.value) for r in answer.additional} == {
        ("web-0", "A", "10.244.0.2"),
        ("web-0", "AAAA", "fd00::2"),
        ("10-244-1-2", "A", "10.244.1.2"),
    }


@pytest.mark.parametrize("tool", ["minik8s", "minikube", "k3d", "docker"])
def test_names_of_the_developers_machine_resolve_if_its_address_is_known(tool: str) -> None:
    name = f"host.{tool}.internal"
    assert said(zone("10.64.0.1"), name, "A") == "10.64.0.1"
    assert said(zone("10.64.0.1"), name, "AAAA") == NODATA
    assert said(zone("10.64.0.1"), f"other.{tool}.internal", "A") == "elsewhere"
    assert said(zone(), name, "A") == "elsewhere"


def test_a_member_of_a_headless_service_is_found_without_reading_the_other_slices():
    slices = [endpoint_slice("db", [endpoint(f"10.244.0.{number}", f"db-{number}")], []) for number in range(3)]
    for number, each in enumerate(slices):
        each["metadata"]["name"] = f"db-{number}"
    large = zone_of([headless("db")], slices)
    slices[0].clear()  # reading these would now raise
    slices[2].clear()
    assert said(large, "db-1.db.default.svc.cluster.local", "A") == "10.244.0.1"


def test_pod_names_resolve_while_the_namespaces_cannot_be_read():
    unsynced = zone()
    unsynced._namespaces._synced.clear()
    assert said(unsynced, "10-244-0-2.none.pod.cluster.local", "A") == "10.244.0.2"


def test_aliases_that_all_name_each_other_cost_a_bounded_number_of_lookups():
    names = [f"s{number}" for number in range(30)]
    targets = [endpoint(f"{name}.default.svc.cluster.local") for name in names]
    tangled = zone_of([headless(name) for name in names], [endpoint_slice(name, targets, [], "FQDN") for name in names])
    assert said(tangled, "s0.default.svc.cluster.local", "A") == NODATA
