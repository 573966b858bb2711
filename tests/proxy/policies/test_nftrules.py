"""The nftables back end's input, and its size in a user namespace."""

import subprocess
import sys

import pytest

from minik8s.proxy.policies import nftrules
from minik8s.proxy.policies.dns import QueryFilter
from minik8s.proxy.policies.interface import Decisions
from minik8s.proxy.policies.selection import PodIsolation
from minik8s.util.linux.nftcommands import Table, transactions
from tests.proxy.policies.cluster import judged, policy
from tests.util.linux.nft import assert_same_as_nft


def chains(*policies):
    return nftrules.chains(Decisions(judged(*policies), "cbr0"), 4, "0")


def texts_of(wanted, present, capacity):
    packed = transactions(nftrules.steps(Table(4, "mk8s-policies"), wanted, present), capacity)
    return ["".join(f"{command.text}\n" for command in commands) for commands in packed]


def crowded(family, port):
    """Return the decisions for 250 pods that admit 5,000 separate ranges of addresses, or 1,000 of ports."""
    base = 10 << 24 if family == 4 else 0xFD << 120
    peers = tuple((address, address + 1) for address in range(base, base + 20_000, 4))
    ports = tuple((number, number + 1) for number in range(port, port + 4000, 4))
    allowed = {("tcp", ((port, port),)): peers, ("sctp", ports): peers[:200]}
    addresses = [f"10.244.0.{n}" if family == 4 else f"fd00:244::{n}" for n in range(2, 252)]
    return Decisions(dict.fromkeys(addresses, PodIsolation((allowed,), (allowed,))), "pod+")


def test_pods_with_the_same_policies_share_a_chain():
    assert sum(name.startswith("pod-") for name in chains(policy({"ingress": [{"from": [{"podSelector": {}}]}]}))) == 1


def test_change_leaves_the_chains_of_other_pods_alone():
    before = chains(policy({}, "x"), policy({"ingress": [{"ports": [{"port": 80}]}]}, "y"))
    after = chains(policy({}, "x"), policy({"ingress": [{"ports": [{"port": 81}]}]}, "y"))
    [text] = texts_of(after, before, 1 << 20)
    [kept] = (name for name in before.keys() & after.keys() if name.startswith("pod-"))
    assert f"mk8s-policies {kept}" not in text
    assert all(f"delete chain ip mk8s-policies {name}\n" in text for name in before.keys() - after.keys())


def test_split_change_takes_effect_in_one_transaction():
    before, after = (nftrules.chains(crowded(4, port), 4, "0") for port in (80, 81))
    texts = texts_of(after, before, 20_000)
    [switch] = (number for number, text in enumerate(texts) if " hook " in text)
    assert switch > 10
    assert not any(f"mk8s-policies {name}" in text for text in texts[:switch] for name in before)
    assert not any("add " in text for text in texts[switch + 1 :])


@pytest.mark.root
@pytest.mark.binary("nft")
@pytest.mark.parametrize("family", [4, 6])
def test_table_is_the_one_that_nft_would_write(family):
    base = 10 << 24 if family == 4 else 0xFD << 120
    last = (1 << (32 if family == 4 else 128)) - 1
    allowed = {
        ("tcp", ((80, 80),)): ((base, base + 254),),
        ("udp", ((1, 5), (53, 53), (60000, 65535))): ((0, 7), (base + 1, base + 1), (base + 9, last)),
        ("sctp", ()): ((base + 1, base + 2),),
    }
    addresses = ["10.244.0.2", "10.244.0.3"] if family == 4 else ["fd00:244::2", "fd00:244::3"]
    dns = (
        [QueryFilter(server="10.96.0.10", protocol="udp", clients=addresses, is_allowlist=True)]
        if family == 4
        else None
    )
    decisions = Decisions(dict.fromkeys(addresses, PodIsolation((allowed,), None)), "pod+", dns)
    steps = nftrules.steps(Table(family, "mk8s-policies"), nftrules.chains(decisions, family, "0"), ())
    assert_same_as_nft([command for step in steps for command in step])


WRITER = f"""
import asyncio, sys
from minik8s.proxy.policies.nftables import NftablesBackend
from {__name__} import crowded

async def main(family):
    backend = NftablesBackend(family)
    for port in (80, 81):
        await backend.write(crowded(family, port))
    print(await backend.is_intact(), len(await backend._present()))

asyncio.run(main(int(sys.argv[1])))
"""


@pytest.mark.root
@pytest.mark.parametrize("family", ["4", "6"])
def test_thousands_of_peers_are_written_in_a_user_namespace(family):
    command = ["unshare", "--user", "--map-root-user", "--net", sys.executable, "-c", WRITER, family]
    assert subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout == "True 8\n"
