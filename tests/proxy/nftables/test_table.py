"""Golden transcripts: ``../testdata/NAME.yaml``, which the iptables mode has too, becomes ``NAME.nft``.

``UPDATE_GOLDEN=1 pytest tests/proxy`` writes them anew; then read the difference.
"""

import os
import random
from dataclasses import replace
from unittest.mock import AsyncMock

import pytest
import yaml

from minik8s.proxy.endpoint import Endpoint
from minik8s.proxy.nftables import names
from minik8s.proxy.nftables.frame import frame
from minik8s.proxy.nftables.part import part
from minik8s.proxy.nftables.proxier import NftablesProxier
from minik8s.proxy.nftables.table import Claims, Content, steps
from minik8s.proxy.rules import Settings
from minik8s.proxy.service import ServicePort
from minik8s.proxy.tracker import ChangeTracker
from minik8s.util.linux.nftcommands import Command, Table
from tests.proxy.objects import endpoint_slice, scenario, service
from tests.proxy.samples import DATA, WEB, endpoint
from tests.security.growth import steps_of
from tests.util.linux.nft import assert_same_as_nft

NAMES = sorted(path.stem for path in DATA.glob("*.yaml"))
TABLE = Table(4, names.TABLE)


def full_sync(name: str) -> list[Command]:
    tracker, settings = scenario(yaml.safe_load((DATA / f"{name}.yaml").read_text()))
    ports = [(port, tracker.endpoints(key, port)) for key in sorted(tracker.services()) for port in tracker.ports(key)]
    wanted = Content.from_parts(part(port, endpoints, settings) for port, endpoints in ports)
    commands = frame(settings, ["172.30.0.0/16" if settings.family == 4 else "fd00:10:96::/112"])
    return commands + [each for step in steps(Table(settings.family, names.TABLE), Content(), wanted) for each in step]


@pytest.mark.parametrize("name", NAMES)
def test_table_matches_the_golden_file(name: str) -> None:
    text = "".join(f"{command.text}\n" for command in full_sync(name))
    golden = DATA / f"{name}.nft"
    if os.environ.get("UPDATE_GOLDEN"):
        golden.write_text(text)
    assert text == golden.read_text()


@pytest.mark.root
@pytest.mark.binary("nft")
@pytest.mark.parametrize("name", NAMES)
def test_table_is_the_one_that_nft_would_write(name: str) -> None:
    assert_same_as_nft(full_sync(name))


def table(*endpoints: Endpoint, port: ServicePort = WEB) -> Content:
    return Content.from_parts([part(port, endpoints, Settings())])


def changes(before: Content, wanted: Content) -> list[list[str]]:
    return [[command.text for command in step] for step in steps(TABLE, before, wanted)]


def test_endpoint_change_rewrites_only_the_balancing_rule() -> None:
    assert changes(table(endpoint(1)), table(endpoint(1))) == []
    chain = "ip kube-proxy service-PFISGYVC-default/web/tcp/"
    assert changes(table(endpoint(1)), table(endpoint(2))) == [
        [f"add chain {chain}", f"flush chain {chain}", f"add rule {chain} meta l4proto tcp dnat to 10.244.0.2:8080"]
    ]


def test_losing_all_endpoints_moves_a_service_to_the_no_endpoint_maps() -> None:
    assert changes(table(endpoint(1)), table())[0] == [
        "delete element ip kube-proxy service-ips { 10.96.0.10 . tcp . 80 }",
        'add element ip kube-proxy no-endpoint-services { 10.96.0.10 . tcp . 80 comment "default/web" : goto reject-chain }',
    ]


def test_an_address_is_never_served_without_its_source_ranges() -> None:
    port = replace(WEB, load_balancer_ips=("203.0.113.9",), source_ranges=("10.0.0.0/8",))
    [step] = (step for step in changes(Content(), table(endpoint(1), port=port)) if "203.0.113.9" in step[0])
    assert [text.split()[4] for text in step] == ["service-ips", "firewall-ips"]


def test_an_ipv6_key_is_spelled_as_the_kernels_is_read() -> None:
    port = replace(WEB, cluster_ip="FD00:0::0.1.0.2")
    assert (names.CLUSTER_IPS, "fd00::1:2") in part(port, [], Settings(family=6)).elements


def test_first_service_wins_a_conflicting_address_and_port() -> None:
    first, second = (
        ServicePort(f"default/{name}", "", "tcp", ip, 80, external_ips=("203.0.113.9",))
        for name, ip in (("a", "10.96.0.1"), ("b", "10.96.0.2"))
    )
    both = Content.from_parts(part(port, [endpoint(1)], Settings()) for port in (first, second))
    assert both.elements[names.SERVICE_IPS, "203.0.113.9 . tcp . 80"].verdict == f"goto external-{names.of_port(first)}"


def test_a_change_to_some_ports_has_the_steps_of_comparing_whole_tables() -> None:
    chance = random.Random(1)
    parts = {}
    claims = Claims(parts)

    def texts(before: Content, wanted: Content) -> list[str]:
        return sorted(command.text for step in steps(TABLE, before, wanted) for command in step)

    for _ in range(200):
        before = Content.from_parts(parts[key] for key in sorted(parts))
        changed = [(f"default/s{i}", "tcp") for i in chance.sample(range(6), 2)]
        old = {key: parts.pop(key) for key in changed if key in parts}
        new = {}
        for key in chance.sample(changed, chance.randrange(3)):
            shared = {"external_ips": (f"203.0.113.{chance.randrange(2)}",), "affinity_seconds": chance.choice([0, 9])}
            port = ServicePort(key[0], "", "tcp", f"10.96.0.{chance.randrange(5)}", 80, **shared)
            endpoints = [replace(endpoint(i), local=i == 1) for i in range(chance.randrange(4))]
            new[key] = part(port, endpoints, Settings())
        parts |= new
        assert texts(*claims.replace(old, new)) == texts(before, Content.from_parts(map(parts.get, sorted(parts))))


def test_one_services_change_costs_the_same_beside_many() -> None:
    def cost(count: int) -> int:
        tracker = ChangeTracker("node")
        proxier = NftablesProxier(tracker, Settings(), kernel=AsyncMock(**{"call.return_value": (set(), Content())}))

        def change(number: int, port: int) -> None:
            tracker.service_changed(service(f"s{number}", f"10.96.0.{number + 1}", [{"port": 80}]))
            tracker.slice_changed(endpoint_slice(f"s{number}", {"": port}, [{"addresses": ["10.244.0.2"]}]))

        def sync() -> None:
            with pytest.raises(StopIteration):
                proxier.sync().send(None)

        for number in range(count):
            change(number, 80)
        sync()
        change(0, 81)
        return sum(steps for (file, _), steps in steps_of(sync).items() if "/proxy/" in file)

    assert cost(100) <= 1.1 * cost(10)


@pytest.mark.root
@pytest.mark.binary("nft")
@pytest.mark.parametrize(("family", "prefix"), [(4, "10.244.0."), (6, "fd00::")])
def test_only_many_endpoints_get_a_map(family: int, prefix: str) -> None:
    def rules(count: int) -> list[str]:
        endpoints = [replace(endpoint(1), ip=f"{prefix}{i + 1}") for i in range(count)]
        port = replace(WEB, cluster_ip=f"{prefix}99")
        return part(port, endpoints, Settings(family=family)).chains[f"service-{names.of_port(port)}"]

    assert [rule.partition(" meta")[0] for rule in rules(8)[-8:-1]] == [
        f"numgen random mod {n} == 0" for n in range(8, 1, -1)
    ]
    assert "numgen random mod 9 map {" in rules(9)[-1]
    own = Table(family, names.TABLE)
    assert_same_as_nft([own.add(), own.add_chain("cases"), *own.add_rules("cases", [*rules(8), *rules(9)])])


def test_chain_names_match_upstream_and_fit_the_nftables_limit() -> None:
    port = ServicePort("ns5/svc5:p80", "p80", "tcp", "172.30.0.45", 80)
    there = Endpoint("10.180.0.3", 80, local=False, ready=True, serving=True, terminating=False)
    assert names.of_port(port) == "HVFWP5L3-ns5/svc5/tcp/p80"
    assert names.of_endpoint(port, there) == "GTK6MW7G-ns5/svc5/tcp/p80__10.180.0.3/80"
    long = ServicePort(f"{'n' * 63}/{'s' * 63}:{'p' * 63}", "p" * 63, "sctp", "fd00::1", 65535)
    far = Endpoint("fd00:1111:2222:3333:4444:5555:6666:7777", 65535, False, True, True, False)
    assert len("affinity-" + names.of_endpoint(long, far)) <= 255


def test_overlapping_source_ranges_are_merged() -> None:
    more = {"load_balancer_ips": ("203.0.113.9",), "source_ranges": ("10.0.0.0/8", "10.1.0.0/16")}
    port = ServicePort("default/web", "", "tcp", "10.96.0.10", 80, **more)  # type: ignore[arg-type]
    assert table(port=port).chains[f"firewall-{names.of_port(port)}"] == ["ip saddr != { 10.0.0.0/8 } drop"]
