"""WireGuard between hosts, one of them behind NAT."""

import re
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from itertools import permutations
from pathlib import Path

import pytest

from minik8s.cluster.machines import wireguard
from tests.cluster.machines.lan import Lan
from tests.e2e.machines import OnLan, join_command, pod_on
from tests.e2e.running import eventually, node_port_service

pytestmark = [pytest.mark.cluster, pytest.mark.root, pytest.mark.binary("kubectl", "nsenter", "wg", "wireguard-go")]

SAID = "nobody-else-is-to-read-this"


@pytest.fixture
def machines(tmp_path: Path) -> Iterator[tuple[Lan, list[OnLan]]]:
    """Yield the LAN and its hosts: the first runs a cluster, the others have not joined yet."""
    with Lan("first", "near", "next", beyond="home") as lan:
        lan.hide()
        made = [OnLan(lan, name, tmp_path / name) for name in lan.addresses]
        try:
            made[0].up("--listen", made[0].address)
            yield lan, made
        finally:
            for machine in reversed(made):
                machine.down("--purge")


def test_pod_traffic_between_all_hosts_works_and_is_encrypted(
    machines: tuple[Lan, list[OnLan]],
) -> None:
    lan, (first, *others) = machines
    before = [machine.traces() for machine in others]
    names = {"first": "node-1", "near": "near", "next": "next", "home": "home"}

    def join(command: list[str], machine: OnLan) -> None:
        machine.mk8s(*command, "--name", machine.name, "--node-name", machine.name)

    def address_of(name: str) -> str:
        return first.get("node", name)["status"]["addresses"][0]["address"]

    # Two machines join without WireGuard, and switch to it while their pods run.
    command = join_command(first)
    with ThreadPoolExecutor() as pool:
        list(pool.map(partial(join, command), others[:2]))
    first.apply(*(pod_on(node, name) for name, node in names.items()), *map(node_port_service, names))
    for name in ("near", "next"):
        first.kubectl("rollout", "status", f"deployment/{name}", "--timeout=60s", timeout=90)
        eventually(lambda name=name: wireguard.TOOLS in first.get("node", name)["metadata"]["annotations"], "has wg")
    containers = ("get", "pods", "-l", "app in (near,next)", "-o=jsonpath={..containerID} {..podIP}")
    running = first.kubectl(*containers)
    join(join_command(first, "--wireguard"), others[2])
    for machine in others:
        eventually(lambda name=machine.name: address_of(name).startswith(first.spec.prefix), "it has switched", 120)
        eventually(machine.healthy, f"{machine.name} is healthy", 120, interval=1)
        assert (machine.home.pki / "wireguard.key").stat().st_mode & 0o777 == 0o600
    assert first.kubectl(*containers) == running

    for name in names:
        first.kubectl("rollout", "status", f"deployment/{name}", "--timeout=60s", timeout=90)
        # Also shows that the API server reaches the kubelet. The file exceeds one packet, so the tunnel's MTU must be
        # right.
        write = f"yes {SAID} | head -c 300000 >/tmp/www/large"
        first.kubectl("exec", f"deployment/{name}", "--", "sh", "-c", write)

    def hears(caller: str, called: str) -> bool:
        command = f"curl --silent --max-time 5 http://{called}/large | wc -c"
        return first.kubectl("exec", f"deployment/{caller}", "--", "sh", "-c", command).strip() == "300000"

    with lan.overheard("near") as near, lan.overheard("home") as home:
        for caller, called in permutations(names, 2):
            eventually(partial(hears, caller, called), f"{caller} hears {called}", 60)
    for heard in (near, home):
        assert sum(map(len, heard)) > 6 * 300_000
        assert not any(SAID.encode() in packet for packet in heard)
    with lan.overheard("first") as passing:
        assert hears("near", "next")
    assert sum(map(len, passing)) < 300_000, "neighbours need nobody between them"

    for machine in (first, *others):
        assert not re.search("^E", machine.home.log("keeper").read_text(), re.MULTILINE)

    others[0].run("ip", "link", "del", wireguard.device(first.spec))
    assert "No route to host" in others[0].run("ip", "route", "get", first.spec.host_address).stderr, "nor in the open"

    with ThreadPoolExecutor() as pool:
        assert not any(done.stderr for done in pool.map(lambda machine: machine.down("--leave"), others))
    assert [machine.traces() for machine in others] == before
    eventually(
        lambda: not first.run("wg", "show", wireguard.device(first.spec), "peers").stdout, "nobody is let in", 10
    )
