"""One guest for all tests of x86-64, and accounts in it that must leave nothing behind."""

import pytest

from tests.guest import vm
from tests.guest.architectures import AMD64

#: One line for each thing that a cluster could leave behind.
INVENTORY = r"""
ip -o link | cut -d' ' -f2; ip netns; ip route
iptables-save | grep -i mk8s || true; nft list tables | grep -i mk8s || true
findmnt -rno TARGET | grep -v '^/run/user/[0-9]*$\|^/run/credentials/\|^/run/netns$\|^/run/docker/netns/default$'
ps -eo args | grep -E '[m]inik8s|[m]k8s|[c]ontainerd-shim|[n]ginx|[p]ostgres|[r]edis|[h]ttp.server' || true
find /sys/fs/cgroup -type d \( -name '*mk8s*' -o -name '*kube*' \)
systemctl list-units --all --plain --no-legend '*mk8s*'
docker ps -aq
ls -d /root/.mk8s/*/ /home/user/.mk8s/*/ 2>/dev/null || true
"""


def pytest_collection_modifyitems(config, items):
    if config.getoption("--guest") == "short":
        items[:] = [item for item in items if item.get_closest_marker("short")]
    for item in items:
        item.add_marker(pytest.mark.timeout(7200))  # the guest's CPU is emulated


@pytest.fixture(scope="session")
def guest():
    with vm.running(AMD64) as guest:
        yield guest


class Account:
    """Runs ``./mk8s`` in the guest as the plain user, or as root through sudo."""

    def __init__(self, guest, name):
        self.guest, self.is_root = guest, name == "root"
        self.command = "sudo ./mk8s" if self.is_root else "./mk8s"

    def mk8s(self, arguments, **options):
        # Without root, Docker's pods have no cluster DNS, so the user has to accept that.
        accepting = "MK8S_ALLOW_UNSUPPORTED=1 " if not self.is_root and "--runtime docker" in arguments else ""
        return self.guest.run(f"{accepting}{self.command} {arguments}", **options).stdout

    def diagnosis(self):
        home = "/root" if self.is_root else "/home/user"
        logs = f"sudo sh -c 'tail -n 15 {home}/.mk8s/*/logs/*.log'"
        state = f"{self.command} get pods -A; {self.command} get events --field-selector type=Warning"
        script = f"set +e; {state}; {logs}; sudo dmesg --level=err+"
        return self.guest.run(script, check=False).stdout


@pytest.fixture
def account(request, guest):
    """Parametrize with "root" or "user". Afterwards ``down --purge`` must leave the guest as it was."""

    def inventory():
        return set(guest.run("bash -e", stdin=INVENTORY, user="root").stdout.splitlines())

    before, failures = inventory(), request.session.testsfailed
    account = Account(guest, request.param)
    yield account
    if request.session.testsfailed > failures:
        print(account.diagnosis())
    account.mk8s("down --purge")
    left = inventory() - before
    for _ in range(5):  # systemd collects an empty scope by itself, a moment later
        left = left and left & inventory()
    assert not left
