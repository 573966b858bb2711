"""A worker comes back to its cluster after a restore, a change of address or an expired certificate."""

import contextlib
import datetime
import os
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization

from minik8s.cluster.certs import keyfiles
from minik8s.cluster.machines import sharedimages
from tests.cluster.machines.lan import Lan
from tests.e2e.machines import OnLan, join_command
from tests.e2e.notes import CLAIM, POD
from tests.e2e.returning import archives, await_image, build, change_address, mk8s, refusal
from tests.e2e.running import eventually

pytestmark = [pytest.mark.cluster, pytest.mark.root, pytest.mark.long, pytest.mark.binary("kubectl", "nsenter")]


@pytest.fixture
def lan() -> Iterator[Lan]:
    with Lan("first", "second") as lan:
        yield lan


@pytest.fixture
def machine(lan: Lan, tmp_path: Path) -> Iterator[Callable[[str], OnLan]]:
    with contextlib.ExitStack() as stack:

        def make(name: str) -> OnLan:
            made = OnLan(lan, name, tmp_path / name)
            stack.callback(made.down, "--grace-period=0")
            return made

        yield make


def expire(file: Path, authority_key: Path) -> None:
    old = x509.load_pem_x509_certificate(file.read_bytes())
    start = old.not_valid_before_utc - datetime.timedelta(days=800)
    builder = x509.CertificateBuilder(old.issuer, old.subject, old.public_key(), old.serial_number)
    builder = builder.not_valid_before(start).not_valid_after(start + datetime.timedelta(days=365))
    expired = builder.sign(keyfiles.read_key(authority_key), hashes.SHA256())
    file.write_bytes(expired.public_bytes(serialization.Encoding.PEM))


def test_a_worker_gets_images_and_keeps_its_volume_through_a_new_address_an_expiry_and_a_restore(
    machine: Callable[[str], OnLan], tmp_path: Path
) -> None:
    first, worker = map(machine, ("first", "second"))
    first.up("--listen", first.address, "--nodes", "0")
    build(first, "app:1", tmp_path, "echo run >>/data/notes; cat /data/notes; exec sleep 1000")
    join = join_command(first)
    mk8s(worker, *join, "--node-name", "worker")
    await_image(worker, "app:1")

    for script in ("echo old", "echo new"):
        assert "copied it to worker" in build(first, "other:1", tmp_path, script)
    on_top = ("image", "build", str(tmp_path / "app"), "--tag=other:1", "--from=app:1", "--to=/more")
    assert "copied it to worker, which needed only" in mk8s(first, *on_top)
    assert len(archives(first)) == 2
    mk8s(first, "image", "rm", "docker.io/library/other:1")
    assert len(archives(first)) == 1
    assert not archives(worker)
    build(first, "unused:1", tmp_path)

    pki = worker.home.pki
    as_node = ("--cacert", f"{pki}/ca.crt", "--cert", f"{pki}/kubelet-worker.crt", "--key", f"{pki}/kubelet-worker.key")
    planted = worker.run("curl", "--silent", *as_node, "--data", "x", f"https://{worker.address}:10250/images/0")
    assert planted.stdout.startswith("Forbidden")

    [container] = POD["spec"]["containers"]
    container = container | {"image": "app:1", "command": ["sh", "/app/start"]}
    spec = POD["spec"] | {"containers": [container], "terminationGracePeriodSeconds": 0}
    first.apply(CLAIM, {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "notes"}, "spec": spec})

    def await_runs(count: int) -> None:
        eventually(lambda: first.kubectl("logs", "notes").split() == ["run"] * count, f"run {count}", 90, interval=0.5)

    await_runs(1)
    for file in archives(first):
        os.utime(file, (0, 0))
    mk8s(first, "kill", "keeper")
    eventually(lambda: len(archives(first)) == 1, "the archive that no workload names is gone", 60)
    [listed] = first.get("configmap", sharedimages.NAME, "--namespace=kube-system")["data"].values()
    assert "app:1" in listed

    worker.down()
    change_address(worker, "198.18.7.12")
    worker.up()
    await_runs(2)

    worker.down()
    expire(pki / "kubelet-worker.crt", first.home.pki / "ca.key")
    assert "certificate expired" in refusal(worker, "up")
    assert "node worker is Ready" in mk8s(worker, *join)
    await_runs(3)

    backup = str(tmp_path / "first.tgz")
    join_command(first, "--control-plane")
    first.down()
    mk8s(first, "backup", "save", backup)
    change_address(first, "198.18.7.11")
    mk8s(first, "backup", "restore", backup, "--replace")
    assert "has new CAs" in first.up("--listen", first.address).stdout
    assert "node worker is Ready" in mk8s(worker, *join_command(first))
    await_runs(4)
