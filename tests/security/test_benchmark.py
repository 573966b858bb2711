"""benchmark.txt: every item of the benchmark is answered, and a running cluster is as the tables say."""

import contextlib
import http.client
import os
import re
import socket
import ssl
import stat
import warnings
from collections.abc import Iterator

import pytest

from minik8s.testing import Cluster
from tests.conftest import REPOSITORY
from tests.e2e.running import record
from tests.waiting import eventually

TEXT = (REPOSITORY / "tests/security/benchmark.txt").read_text()
ROWS = [
    [cell.strip() for cell in line.strip("|").split(" | ")] for line in TEXT.splitlines() if re.match(r"\| \d", line)
]
SHOWN = sorted({shown for row in ROWS for shown in re.findall(r"`([^`]+)`", row[3])})
#: How many items each section of the benchmark has.
ITEMS = {
    "1.1": 21, "1.2": 29, "1.3": 7, "1.4": 2, "2": 7, "3.1": 3, "3.2": 2, "4.1": 10, "4.2": 13, "4.3": 1,
    "5.1": 13, "5.2": 13, "5.3": 2, "5.4": 2, "5.5": 1, "5.7": 4,
}  # fmt: skip


def numbers(text: str) -> list[str]:
    """``1.2.23, 1.2.26-1.2.28`` in full."""
    found = []
    for part in text.split(", "):
        first, _, last = part.partition("-")
        section, _, low = first.rpartition(".")
        found += [f"{section}.{n}" for n in range(int(low), int((last or first).rpartition(".")[2]) + 1)]
    return found


def test_every_item_is_answered_once() -> None:
    answered = [number for row in ROWS for number in numbers(row[0])]
    assert sorted(answered) == sorted(f"{section}.{n}" for section, most in ITEMS.items() for n in range(1, most + 1))


@pytest.mark.parametrize("row", ROWS, ids=[row[0] for row in ROWS])
def test_what_holds_is_shown_and_what_does_not_has_a_reason(row: list[str]) -> None:
    _, _, here, shown = row
    assert shown.startswith("`") if here.startswith("yes") else len(here) > len("no: ")


# --- on a running cluster ---------------------------------------------------------------------------------------


@pytest.mark.cluster(nodes=2)
@pytest.mark.root
@pytest.mark.parametrize("shown", [s for s in SHOWN if " " in s and not s.startswith("0")])
def test_processes_have_the_flags_that_are_named(cluster: Cluster, shown: str) -> None:
    process, unwanted, flag = re.fullmatch(r"(\w+) (without )?(--\S+)", shown).groups()
    commands = [record(cluster.home, name).command for name in cluster.components if name.startswith(process)]
    assert commands
    for command in commands:
        has = flag in command or ("=" not in flag and any(word.startswith(f"{flag}=") for word in command))
        assert has != bool(unwanted), command


@pytest.mark.cluster(nodes=2)
@pytest.mark.root
@pytest.mark.parametrize("shown", [s for s in SHOWN if s.startswith("0")])
def test_files_are_the_owners_alone(cluster: Cluster, shown: str) -> None:
    most, _, pattern = shown.partition(" ")
    files = list(cluster.home.path.glob(pattern))
    assert files
    for file in files:
        found = file.stat()
        assert (stat.S_IMODE(found.st_mode) & ~int(most, 8), found.st_uid) == (0, os.geteuid()), file


def addresses(cluster: Cluster) -> dict[str, tuple[str, int]]:
    """Where the components speak TLS, the store excepted."""
    found = {process.name: process.address for process in cluster.status().processes}
    wanted = [name for name in found if name.startswith(("apiserver", "controllers", "scheduler", "kubelet"))]
    assert len(wanted) > 3
    return {name: (found[name].rpartition(":")[0], int(found[name].rpartition(":")[2])) for name in wanted}


def stranger() -> ssl.SSLContext:
    """Trusts anybody and has no certificate."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    return context


def status(address: tuple[str, int], path: str, context: ssl.SSLContext, token: str = "") -> int:
    connection = http.client.HTTPSConnection(*address, context=context, timeout=90)
    try:
        connection.request("GET", path, headers={"Authorization": f"Bearer {token}"} if token else {})
        return connection.getresponse().status
    finally:
        connection.close()


@pytest.mark.cluster(nodes=2)
@pytest.mark.root
def test_no_port_speaks_old_tls_or_weak_ciphers(cluster: Cluster) -> None:
    modern, weak = stranger(), stranger()
    modern.maximum_version = weak.maximum_version = ssl.TLSVersion.TLSv1_2
    weak.set_ciphers("ALL:COMPLEMENTOFALL:!AESGCM:!CHACHA20:@SECLEVEL=0")
    old = stranger()
    with warnings.catch_warnings(action="ignore"):
        old.minimum_version, old.maximum_version = ssl.TLSVersion.TLSv1, ssl.TLSVersion.TLSv1_1
    old.set_ciphers("ALL:@SECLEVEL=0")
    for name, address in addresses(cluster).items():
        assert status(address, "/livez", modern) == 200, name
        for context in (weak, old):
            with pytest.raises((ssl.SSLError, ConnectionError)):
                status(address, "/livez", context)


@contextlib.contextmanager
def token_of_role(cluster: Cluster, role: str) -> Iterator[str]:
    """Yield the token of a new account that has a ClusterRole."""
    name = cluster.namespace
    cluster.kubectl("create", "serviceaccount", "caller")
    cluster.kubectl("create", "clusterrolebinding", name, f"--clusterrole={role}", f"--serviceaccount={name}:caller")
    try:
        yield cluster.kubectl("create", "token", "caller").strip()
    finally:
        cluster.kubectl("delete", "clusterrolebinding", name)


@pytest.mark.cluster(nodes=2)
@pytest.mark.root
def test_nobody_profiles_a_component(cluster: Cluster, namespace: str) -> None:
    components = addresses(cluster).values()
    with token_of_role(cluster, "cluster-admin") as token:
        eventually(lambda: {status(each, "/debug/pprof/", stranger(), token) for each in components} == {404})


@pytest.mark.cluster(nodes=2)
@pytest.mark.root
def test_metrics_of_the_scheduler_and_the_controllers_need_a_token(cluster: Cluster, namespace: str) -> None:
    components = [addresses(cluster)[name] for name in ("scheduler", "controllers")]
    assert {status(each, "/metrics", stranger()) for each in components} == {403}
    with token_of_role(cluster, "system:monitoring") as token:
        eventually(lambda: {status(each, "/metrics", stranger(), token) for each in components} == {200})


@pytest.mark.cluster(nodes=2)
@pytest.mark.root
def test_a_kubelet_answers_no_stranger(cluster: Cluster) -> None:
    kubelets = [address for name, address in addresses(cluster).items() if name.startswith("kubelet")]
    for host, port in kubelets:
        assert status((host, port), "/healthz", stranger()) == 401
        for path in ("/pods", "/metrics", "/configz", "/containerLogs/default/web/web", "/run/default/web/web?cmd=id"):
            assert status((host, port), path, stranger()) == 401, path
        with pytest.raises(ConnectionError):
            socket.create_connection((host, 10255), timeout=90)  # upstream's port for reading without credentials
