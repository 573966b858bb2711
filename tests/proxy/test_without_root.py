"""In a user namespace, a netlink transaction is limited by the size of a socket's buffer."""

import subprocess
import sys

import pytest

from minik8s.proxy.iptables.commands import Iptables
from minik8s.proxy.iptables.proxier import IptablesProxier
from minik8s.proxy.policies import ruleset
from minik8s.proxy.policies.selection import PodIsolation
from minik8s.proxy.rules import Settings
from minik8s.proxy.tracker import ChangeTracker
from minik8s.util.linux import xtables
from tests.proxy.objects import endpoint_slice, service

pytestmark = [pytest.mark.root, pytest.mark.binary("iptables-restore")]

HOLDER = "from minik8s.util.linux.transactions import line_limit; print(line_limit(), flush=True); input()"


@pytest.fixture
def prefix(monkeypatch):
    """Enters a user namespace, whose limit on transactions then applies to this process too."""
    command = ["unshare", "--user", "--map-root-user", "--net", sys.executable, "-c", HOLDER]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as holder:
        limit = int(holder.stdout.readline())
        monkeypatch.setattr(xtables, "line_limit", lambda: limit)
        yield "nsenter", f"--target={holder.pid}", "--user", "--net", "--preserve-credentials"
        holder.communicate("\n")


@pytest.fixture
def tables(prefix):
    return Iptables(prefix)


async def test_hundreds_of_services_are_written_changed_and_removed(tables):
    tracker = ChangeTracker("node")
    proxier = IptablesProxier(tracker, Settings(cluster_cidr="10.244.0.0/16"), tables=tables)
    services = [service(f"s{n}", f"10.96.0.{n}", sessionAffinity="ClientIP") for n in range(1, 251)]
    for each in services:
        tracker.service_changed(each)
        tracker.slice_changed(endpoint_slice(each["metadata"]["name"], {"": 8080}, ["10.244.0.2"]))

    async def written():
        saved = await tables.save()
        rules = [rule for rule in saved.rules["nat"] if rule.startswith("-A KUBE-SERVICES ")]
        assert rules[-1].endswith("-j KUBE-NODEPORTS")
        return len(rules) - 1, len(saved.port_chains())

    await proxier.sync()
    assert await written() == (250, 500)
    for each in services[:20]:
        tracker.service_deleted(each)
    await proxier.sync()
    assert await written() == (230, 460)
    await tables.clean_up()
    assert not any(name.startswith("KUBE-") for names in (await tables.save()).chains.values() for name in names)


async def test_a_policy_with_hundreds_of_peers_is_written(tables):
    peers = tuple((address, address) for address in range(0x0A000000, 0x0A000000 + 3000, 2))
    wanted = ruleset.chains({"10.244.0.2": PodIsolation(({("tcp", ((80, 80),)): peers},), None)})
    await tables.restore(ruleset.restore_input(wanted, (), whole=True, jump=True))
    saved = await tables.save()
    assert {name for name in saved.chains["mangle"] if name.startswith("MK8S-")} == set(wanted)
    assert sum(rule.startswith(f"-A {ruleset.POLICY_PREFIX}") for rule in saved.rules["mangle"]) == len(peers)


NFTABLES_PROXY = """
import asyncio, sys
from minik8s.util.linux.nftcommands import Ruleset, Table
from minik8s.proxy.nftables import frame, proxier as nftables
from minik8s.proxy.rules import Settings
from minik8s.proxy.tracker import ChangeTracker
from tests.proxy.objects import endpoint_slice, service

def report():
    table = Table(4, "kube-proxy")
    with Ruleset() as kernel:
        served = kernel.keys(table, frame.shared_sets(4)["service-ips"])
        print(len(served), *(sum("/" in name for name in read(table)) for read in (kernel.chain_names, kernel.set_names)))

async def main():
    nftables._STALE_CHAIN_SECONDS = 0.0
    tracker = ChangeTracker("node")
    services = [service(f"s{n}", f"10.96.{n // 256}.{n % 256}", sessionAffinity="ClientIP") for n in range(1000)]
    for each in services:
        tracker.service_changed(each)
        tracker.slice_changed(endpoint_slice(each["metadata"]["name"], {"": 8080}, ["10.244.0.2"]))
    for _ in range(2):  # the second takes over
        proxier = nftables.NftablesProxier(tracker, Settings(cluster_cidr="10.244.0.0/16"))
        await proxier.sync()
        report()
    for deleted in (services[2:], services[1:2]):  # the second sync deletes the chains that the first has emptied
        for each in deleted:
            tracker.service_deleted(each)
        await proxier.sync()
    report()

capacity = Ruleset._capacity
Ruleset._capacity = lambda self: min(capacity(self), 400_000)  # most kernels' default
asyncio.run(main())
"""


def test_nftables_writes_and_removes_a_thousand_services_without_a_program():
    command = ["unshare", "--user", "--map-root-user", "--net", "env", "PATH=/nonexistent", sys.executable]
    output = subprocess.check_output([*command, "-c", NFTABLES_PROXY], text=True)
    assert output.splitlines() == ["1000 2000 1000", "1000 2000 1000", "1 4 1"]
