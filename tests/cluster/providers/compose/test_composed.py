"""A Compose cluster's kubeconfig, and how it resumes after a crash of the engine."""

import asyncio
import contextlib
import os
import time
from argparse import Namespace
from datetime import UTC, datetime
from pathlib import Path

import pytest
import yaml
from docker.errors import APIError

from minik8s import TOP_LEVEL
from minik8s.cluster.providers.compose import admin, kubeconfig, shutdown
from minik8s.cluster.providers.compose.kubeconfig import write_kubeconfig
from tests.conftest import REPOSITORY
from tests.waiting import eventually_async

OURS = b"""{
  "current-context": "mk8s-compose",
  "clusters": [{"name": "mk8s-compose", "cluster": {"server": "https://127.0.0.1:6443"}}],
  "users": [{"name": "admin@mk8s-compose", "user": {"client-key-data": "bmV3"}}],
  "contexts": [{"name": "mk8s-compose", "context": {"cluster": "mk8s-compose", "user": "admin@mk8s-compose"}}]
}"""


def test_compose_removes_only_an_unchanged_kubeconfig_and_keeps_the_users_changes(tmp_path: Path) -> None:
    target = tmp_path / "kubeconfig"
    write_kubeconfig(OURS, target)
    kubeconfig.remove_kubeconfig(OURS, target)
    assert not target.exists()
    changed = yaml.safe_load(OURS)
    changed["contexts"][0]["context"]["namespace"] = "shop"
    changed["clusters"].append({"name": "work", "cluster": {"server": "https://work"}})
    target.write_text(yaml.safe_dump(changed).replace("bmV3", "b2xk"))
    kubeconfig.remove_kubeconfig(OURS, target)
    write_kubeconfig(OURS, target)
    assert yaml.safe_load(target.read_text()) == changed


def test_compose_kubeconfig_is_private_until_the_user_shares_it(tmp_path: Path) -> None:
    target = tmp_path / "kubeconfig"
    write_kubeconfig(OURS, target)
    assert target.stat().st_mode & 0o777 == 0o600
    assert target.stat().st_uid == tmp_path.stat().st_uid
    target.write_text("clusters:\n- name: mk8s-compose\n")  # as kubectl config writes
    target.chmod(0o640)
    write_kubeconfig(OURS, target)
    assert yaml.safe_load(target.read_bytes()) == yaml.safe_load(OURS)
    assert target.stat().st_mode & 0o777 == 0o640


@pytest.mark.parametrize(
    "content",
    [
        b"",
        b"a: [",
        b"\xff",
        b"[]",
        b"clusters: []",
        b"clusters: [{name: work}]",
    ],
)
def test_unrelated_file_named_kubeconfig_is_not_overwritten(tmp_path: Path, content: bytes) -> None:
    target = tmp_path / "kubeconfig"
    target.write_bytes(content)
    with pytest.raises(FileExistsError):
        write_kubeconfig(OURS, target)
    assert target.read_bytes() == content


def test_symlink_named_kubeconfig_is_not_followed(tmp_path: Path) -> None:
    target = tmp_path / "kubeconfig"
    os.symlink(tmp_path / "elsewhere", target)
    with pytest.raises(FileExistsError):
        write_kubeconfig(OURS, target)
    assert not (tmp_path / "elsewhere").exists()


def test_small_compose_override_has_one_of_each_component() -> None:
    services = yaml.safe_load((REPOSITORY / "docker-compose.yml").read_text())["services"]
    changes = yaml.safe_load((REPOSITORY / "small.yml").read_text())["services"]
    left = {name for name in services if "profiles" not in services[name] | changes.get(name, {})}
    assert set(changes) <= set(services)
    assert left == {
        *("pki", "admin", "etcd-0", "apiserver-0", "scheduler-0", "controllers-0", "node-1", "node-1-proxy"),
        *("ingress", "cloud", "apiserver-lb"),
    }


def test_source_override_mounts_every_package_into_every_service():
    services = yaml.safe_load((REPOSITORY / "docker-compose.yml").read_text())["services"]
    changes = yaml.safe_load((REPOSITORY / "source.yml").read_text())["services"]
    del services["registry"]  # which runs none of our code
    mounts = {f"./{name}:/source/{name}:ro" for name in ("minik8s", *TOP_LEVEL)}
    assert {name: set(change["volumes"]) for name, change in changes.items()} == dict.fromkeys(services, mounts)


class EngineThatRefusesNode:
    def __init__(self):
        self.started = []

    def containers(self, **_):
        return [{"Id": name, "Labels": {"com.docker.compose.service": name}} for name in ("node-1", "etcd-0")]

    def inspect_container(self, _):
        return {
            "Config": {"Labels": {"com.docker.compose.project": "p"}},
            "State": {"Status": "exited", "FinishedAt": datetime.now(UTC).isoformat()},
            "HostConfig": {"RestartPolicy": {"Name": "unless-stopped"}, "NetworkMode": "p_cluster"},
        }

    def start(self, name):
        if name == "node-1":
            raise APIError("500", explanation="id already in use")
        self.started.append(name)


def test_service_that_the_engine_refuses_does_not_keep_the_others_down(tmp_path, monkeypatch):
    engine = EngineThatRefusesNode()
    monkeypatch.setattr(shutdown, "engine", lambda: contextlib.nullcontext(engine))
    interrupted = tmp_path / "interrupted"
    interrupted.touch()
    with pytest.raises(SystemExit, match=r"does not start node-1: id already in use\n.*--force-recreate"):
        shutdown.resume(interrupted)
    assert engine.started == ["etcd-0"]
    assert interrupted.exists(), "the next start tries again"


@pytest.mark.parametrize("step", [-86_400, 0, 86_400])
def test_service_resumes_whatever_the_clock_did_after_it_stopped(tmp_path, monkeypatch, step):
    service = EngineThatRefusesNode().inspect_container("etcd-0")
    monkeypatch.setattr(shutdown, "time", Namespace(time=lambda: time.time() + step, monotonic=time.monotonic))
    shutdown._mark_interrupted(tmp_path / "interrupted")
    assert shutdown._should_resume(service, (tmp_path / "interrupted").stat().st_mtime - shutdown._TOGETHER_SECONDS)


async def test_admin_rewrites_the_kubeconfigs_after_a_renewal(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setattr(admin, "_RENEWAL_POLL_SECONDS", 0.01)
    issued = tmp_path / "issued"
    issued.write_bytes(OURS)
    write_kubeconfig(OURS, tmp_path / "kubeconfig")
    options = Namespace(kubeconfig=issued, beside=tmp_path, server="https://apiserver-lb:6443")
    following = asyncio.create_task(admin._follow_renewals(options, OURS))
    try:
        issued.write_bytes(OURS.replace(b"bmV3", b"cmVuZXdlZA=="))
        await eventually_async(lambda: "cmVuZXdlZA==" in (tmp_path / "kubeconfig").read_text(), "the user's file")
        assert "cmVuZXdlZA==" in (tmp_path / ".kube/config").read_text()
    finally:
        following.cancel()
