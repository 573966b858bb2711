"""One journey of three control planes: a new CA, a reset store, lost machines and members, and a restore."""

import base64
import contextlib
import shutil
import subprocess

import pytest

from tests.cluster.machines.lan import Lan
from tests.e2e.machines import NODE, OnLan, api_and_store, assert_opens_only, join_command, kill, pod_on
from tests.e2e.returning import archives, await_image, build, change_address, mk8s, refusal
from tests.e2e.running import APPLY, config_map, eventually
from tests.security.wires import run

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.root,
    pytest.mark.long,
    pytest.mark.binary("kubectl", "nsenter", "openssl"),
]


TOKEN_SECRET = {
    "apiVersion": "v1",
    "kind": "Secret",
    "metadata": {"name": "token", "annotations": {"kubernetes.io/service-account.name": "default"}},
    "type": "kubernetes.io/service-account-token",
}


def stored_token(machine):
    return base64.b64decode(machine.get("secret", "token").get("data", {}).get("token", "")).decode()


def authenticates(machine, token):
    curl = ("curl", "--fail", "--cacert", machine.home.pki / "ca.crt", "--oauth2-bearer", token)
    return machine.run(*curl, f"{machine.spec.api_url()}/api").returncode == 0


def keys_of(machine):
    return {(machine.home.pki / f"{name}.key").read_bytes() for name in ("ca", "etcd/ca", "front-proxy-ca", "sa")}


def is_trusted(certificate, machine):
    command = ["openssl", "verify", "-CAfile", machine.home.pki / "ca.crt", certificate]
    return subprocess.run(command, capture_output=True, check=False).returncode == 0


def reaches_host(machine):
    """Return whether a pod reaches an API server at ``host.minik8s.internal``."""
    curl = ("curl", "--silent", "--insecure", "--max-time", "5", machine.spec.api_url(host="host.minik8s.internal"))
    return machine.kubectl_run("exec", "deployment/web", "--", *curl, check=False).returncode == 0


def assert_last_control_plane_is_restored_apart(machine, tmp_path):
    backup = str(tmp_path / "backup.tgz")
    old_kubeconfig = shutil.copy(machine.home.kubeconfig, tmp_path / "old-kubeconfig")
    machine.down("--leave")
    assert machine.home.exists(), "the last control plane has nothing to leave, so it only stops"
    mk8s(machine, "backup", "save", backup)
    change_address(machine, "198.18.7.12")
    assert "a separate cluster" in mk8s(machine, "backup", "restore", backup, "--replace")
    assert "has new CAs" in machine.up().stdout
    assert machine.get("configmap", "kept")
    visit = machine.kubectl_run("get", "nodes", f"--kubeconfig={old_kubeconfig}", check=False)
    assert "certificate signed by unknown authority" in visit.stderr
    assert join_command(machine, "--control-plane"), "it can read the cluster's settings"


def members(machine: OnLan) -> dict[str, str]:
    return {name: state for entry in machine.status()["machines"] for name, state in entry["members"].items()}


def replace_member(machine: OnLan, member: str, *flags: str) -> None:
    """Destroy the database of a host's store member, and repair that from the other hosts."""
    machine.mk8s("pause", member, "--name", machine.name)
    (machine.home.etcd(member) / "member/snap/db").write_bytes(b"damaged")
    machine.mk8s("kill", member, "--name", machine.name)
    assert f"replaced {member}" in machine.mk8s("store", "repair", "--name", machine.name, *flags).stdout


def assert_new_ca_ends_old_credentials(first, second, bootstrap_token, tmp_path):
    """Return the command that joins a control plane afterwards."""
    first.kubectl(*APPLY, stdin=config_map("kept"))
    first.apply(TOKEN_SECRET)
    old_tokens = [bootstrap_token, eventually(lambda: stored_token(first), "the Secret has a token")]
    assert all(authenticates(first, token) for token in old_tokens)
    old_keys = keys_of(first)
    volume = second.home.node("second") / "local-volumes/pvc-kept"
    volume.mkdir(parents=True)
    issued = tmp_path / "issued.crt"
    issued.write_bytes((second.home.pki / "kubelet-second-server.crt").read_bytes())
    assert is_trusted(issued, first)

    assert "keeping their volumes: second" in mk8s(first, "rotate-ca")
    join = join_command(first, "--control-plane")
    mk8s(second, *join)

    assert volume.exists()
    assert keys_of(second) == keys_of(first)
    assert old_keys.isdisjoint(keys_of(first))
    assert not any(authenticates(first, token) for token in old_tokens)
    assert authenticates(first, eventually(lambda: stored_token(first), "the Secret has a new token"))
    assert not is_trusted(issued, first)
    assert second.get("configmap", "kept")
    authority = (first.home.pki / "ca.crt").read_text()
    eventually(lambda: first.get("configmap", "kube-root-ca.crt")["data"]["ca.crt"] == authority, "pods get it")
    return join


def assert_control_planes_return_to_a_store_that_was_reset(lan, first, second, third, tmp_path):
    assert "has a quorum" in refusal(second, "store", "reset")
    backup = str(tmp_path / "third.tgz")
    mk8s(third, "backup", "save", backup)

    # The majority is only cut off, and so goes on as a second cluster until it sees the first.
    cable = ("ip", "-n", lan.namespace("switch"), "link", "set", "port1")
    run(*cable, "nomaster")
    assert "mk8s store reset" in refusal(second, "store", "check")
    mk8s(second, "store", "reset")
    eventually(lambda: second.kubectl(*APPLY, stdin=config_map("after-reset")), "the survivor takes writes", 60)
    run(*cable, "master", "lan")
    for old, member in ((first, "etcd-0"), (third, "etcd-third")):
        eventually(lambda old=old, member=member: member not in old.home.processes_recorded(), f"{member} stops", 60)
    assert "was reset or restored without this machine" in refusal(first, "up")
    assert "replaced etcd-0" in mk8s(first, "store", "repair")
    first.up()
    eventually(lambda: first.get("configmap", "after-reset"), "the returned machine has the survivor's data", 60)

    mk8s(third, "backup", "restore", backup, "--replace")
    assert "is alive, with other data" in refusal(third, "up")
    mk8s(third, "store", "repair")
    third.up()
    assert third.get("configmap", "after-reset")


def assert_first_is_lost_and_returns_at_another_address(first, second, third, tmp_path):
    kill(first)
    name = "written-without-the-first"
    eventually(lambda: second.kubectl(*APPLY, stdin=config_map(name)), "a leader among those that are left", interval=1)
    assert third.get("configmap", name)
    # The command fails while the dead machine's node still counts as Ready.
    (tmp_path / "app/start").write_text("echo late")
    second.mk8s("image", "build", str(tmp_path / "app"), "--tag=late:1", "--name", second.name, check=False)
    change_address(first, "198.18.7.11")
    assert "address changed from 198.18.7.1 to 198.18.7.11" in first.up().stdout
    everyone = dict.fromkeys(("etcd-0", "etcd-second", "etcd-third"), "up")
    eventually(lambda: members(second) == everyone, "all members vote", 60, interval=1)
    await_image(first, "late:1")
    assert first.get("configmap", name)
    assert len(first.get("nodes")["items"]) == 3


def assert_damaged_members_are_replaced(first, second, third):
    replace_member(first, "etcd-0", f"--from=https://{second.address}:{second.spec.port('etcd-second/client')}")
    replace_member(third, "etcd-third")
    for machine in (first, third):
        eventually(lambda machine=machine: machine.get("configmap", "kept"), "the new member serves the old objects")


def assert_leavers_take_their_members_and_hand_the_gateway_on(first, second, third):
    assert third.down("--leave").stderr == ""
    first.apply(pod_on("second", "web"))
    first.kubectl("rollout", "status", "deployment/web", "--timeout=5m", timeout=330)
    assert first.kubectl("exec", "deployment/web", "--", "echo", "hello").strip() == "hello"
    eventually(lambda: reaches_host(second), "a pod reaches the first machine by name", interval=1)
    assert "objects saved" in mk8s(second, "snapshot", "save", "before")
    second.kubectl("delete", "configmap", "kept", "after-reset")
    mk8s(second, "snapshot", "restore", "before", "--key=/registry/configmaps/default/kept")
    restored = first.kubectl("get", "configmap", "kept", "after-reset", "--ignore-not-found", "-oname")
    assert restored.split() == ["configmap/kept"]
    assert first.down("--purge").stderr == ""
    assert members(second) == {"etcd-second": "up"}
    assert [node["metadata"]["name"] for node in second.get("nodes")["items"]] == ["second"]
    eventually(lambda: reaches_host(second), "the name has moved to the second", 120, interval=1)


def test_control_planes_outlast_a_new_ca_a_reset_and_the_loss_of_all_but_one(tmp_path):
    with Lan("first", "second", "third") as lan, contextlib.ExitStack() as stack:
        first, second, third = (OnLan(lan, name, tmp_path / name) for name in ("first", "second", "third"))
        for machine in (first, second, third):
            stack.callback(machine.down)
        first.up("--listen", first.address)
        build(first, "early:1", tmp_path)
        join = join_command(first, "--control-plane")
        wrong_key = refusal(second, *join[:-1], "00" * 32, "--node-name", "second")
        assert wrong_key.startswith("error: --certificate-key cannot decrypt the cluster's CA keys")
        assert not second.home.path.exists()
        assert "the store has 2 members" in mk8s(second, *join, "--node-name", "second")
        join = assert_new_ca_ends_old_credentials(first, second, join[3], tmp_path)
        assert_opens_only(first, api_and_store(first, "etcd-0"))
        assert_opens_only(second, [*api_and_store(second, "etcd-second"), *NODE])

        assert "the store has 3 members" in mk8s(third, *join, "--node-name", "third")
        eventually(lambda: archives(second) and archives(third), "all control planes keep the image", 120, interval=0.5)
        eventually(lambda: third.status()["spare_control_planes"] == 1, "one control plane may fail", interval=1)
        assert_control_planes_return_to_a_store_that_was_reset(lan, first, second, third, tmp_path)
        assert_first_is_lost_and_returns_at_another_address(first, second, third, tmp_path)
        assert_damaged_members_are_replaced(first, second, third)
        assert_leavers_take_their_members_and_hand_the_gateway_on(first, second, third)
        assert_last_control_plane_is_restored_apart(second, tmp_path)
