"""Our client for the commands of ``nft``. The proxy's tests compare whole tables with the program's."""

import errno
import subprocess
import sys

import pytest

from minik8s.util.linux import nfttrial
from minik8s.util.linux.nftcommands import Ruleset, Set, Table
from minik8s.util.linux.nftvalues import ADDRESS, PORT, PROTOCOL
from tests.util.linux.nft import assert_same_as_nft, in_new_network

TABLE = Table(4, "test")
PLACES = Set("places", [ADDRESS[4], PROTOCOL, PORT])


@pytest.mark.parametrize(
    "rule",
    [
        "ip saddr 10.0.0.1 counter accept",
        "ip saddr 10.0.0.256 drop",
        "ip saddr fd00::/8 drop",
        "ip6 saddr fd00::1 drop",
        "ip saddr { } drop",
        "ip saddr 10.0.0.9-10.0.0.1 drop",
        "ip saddr 10.0.0.1; flush ruleset",
        "ip saddr . th dport { 10.0.0.1 } drop",
        "tcp dport 65536 drop",
        "ct state old drop",
        "numgen random mod 2 vmap { 0 : queue }",
        "goto",
    ],
)
def test_a_rule_that_is_not_understood_whole_is_refused(rule):
    with pytest.raises(ValueError, match="invalid rule"):
        TABLE.add_rules("chain", [rule])


@pytest.mark.root
@pytest.mark.binary("nft")
def test_edge_cases_become_what_nft_makes_of_them():
    endpoints = ", ".join(f"{n} : 10.0.{n // 256}.{n % 256} . 80" for n in range(2500))  # more than one message takes
    rules = [
        "ip saddr 0.0.0.0/0 drop",
        "ip saddr != { 0.0.0.0/1, 128.0.0.0/2, 255.255.255.255 } drop",
        "ip saddr { 10.0.0.0/8, 10.1.0.0/16 } drop",
        "ip saddr != 10.0.0.1-10.0.0.2 udp dport 1024-2047 drop",
        'iifname != "lo" oifname "pod*" ct state != { established, related } ct status & dnat == 0 drop',
        "ct mark 0xffffffff ct mark set 0x80000001",
        f"meta l4proto udp dnat ip addr . port to numgen random mod 2500 map {{ {endpoints} }}",
    ]
    assert_same_as_nft([TABLE.add(), TABLE.add_chain("cases"), *TABLE.add_rules("cases", rules)])


@pytest.mark.root
def test_the_first_of_thousands_of_errors_names_its_command_and_nothing_changes():
    def refuse():
        missing = [TABLE.flush_chain(f"missing-{n}") for n in range(5000)]
        with Ruleset() as ruleset:
            with pytest.raises(FileNotFoundError, match="flush chain ip test missing-0: "):
                ruleset.apply([[TABLE.add(), TABLE.add_chain("fine")], missing])
            assert not ruleset.has_table(TABLE.name)
            ruleset.apply([[TABLE.add()]])
            assert ruleset.has_table(TABLE.name)

    in_new_network(refuse)


@pytest.mark.root
def test_a_step_that_can_never_fit_is_refused_before_the_first_change(monkeypatch):
    monkeypatch.setattr(Ruleset, "_capacity", lambda _: 200)

    def refuse():
        with Ruleset() as ruleset:
            with pytest.raises(OSError, match="wmem_max") as refusal:
                ruleset.apply([[TABLE.add()], [TABLE.add_chain(f"chain-{n}") for n in range(10)]])
            assert refusal.value.errno == errno.EMSGSIZE
            assert not ruleset.has_table(TABLE.name)

    in_new_network(refuse)


@pytest.mark.root
def test_keys_are_read_as_they_were_written():
    keys = {f"10.0.0.{n % 256} . {('tcp', 'udp', 'sctp')[n % 3]} . {n}" for n in range(300)}

    def read():
        with Ruleset() as ruleset:
            ruleset.apply([[TABLE.add(), TABLE.add_set(PLACES), *(TABLE.add_element(PLACES, key) for key in keys)]])
            return ruleset.keys(TABLE, PLACES)

    assert in_new_network(read) == keys


@pytest.mark.root
@pytest.mark.parametrize(
    "user", [(), ("unshare", "--user", "--map-user=1000", "--map-group=1000")], ids=["root", "plain-user"]
)
def test_the_trial_needs_no_program(user):
    code = "from minik8s.util.linux import nfttrial; print(repr(nfttrial.error() + nfttrial.error(6)))"
    assert subprocess.check_output([*user, "env", "PATH=/nonexistent", sys.executable, "-c", code], text=True) == "''\n"


@pytest.mark.root
def test_the_trial_names_what_the_kernel_refuses(monkeypatch):
    monkeypatch.setattr(nfttrial, "_RULES", {("filter", "input", 0): "masquerade"})
    assert "the kernel takes no nftables rules (add rule ip trial input masquerade: " in nfttrial.error.__wrapped__()
    assert "no nftables rules for IPv6 (add rule ip6 trial input masquerade: " in nfttrial.error.__wrapped__(6)
