"""Which clusters may have a registry. ``tests/e2e/test_registry.py`` runs one."""

import json

import pytest

from minik8s.addons import registry
from minik8s.cluster import ClusterError, pki
from minik8s.cluster.host import criruntime, distribution
from minik8s.cluster.host.networking import ports
from minik8s.cluster.planning import localregistry
from minik8s.cluster.planning.parts import Plan
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.compose.provision import require_open_registry
from minik8s.cluster.providers.supervisor import allocation, provision
from minik8s.cluster.state.config import ClusterConfig
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.componentbase import flags
from minik8s.util.linux.socketowners import SocketOwners


@pytest.mark.parametrize(
    ("settings", "cause"),
    [
        ({"machines": True}, "other machines"),
        ({"layout": "kubeadm"}, "--layout kubeadm"),
        ({"upstream": {"kubelet": "/bin/kubelet"}}, "upstream's kubelet"),
        ({}, "install Debian's package docker-registry"),
    ],
)
def test_a_registry_that_cannot_be_served_is_refused_with_the_way_out(settings, cause):
    spec = Spec("shop", config=ClusterConfig(registry=True, **settings))
    with pytest.raises(ClusterError, match=f"{cause}.*mk8s up --name shop --no-registry"):
        provision._check_registry(spec)


@pytest.mark.parametrize("check", [provision._check_registry, require_open_registry])
def test_a_registry_that_cannot_tell_its_callers_apart_has_to_be_opened(check, monkeypatch):
    monkeypatch.setattr(SocketOwners, "owner", lambda *_: None)
    spec = Spec("shop", config=ClusterConfig.load({"registry": True, "registry-program": "/bin/registry"}))
    with pytest.raises(ClusterError, match="mk8s up --name shop --registry --open-registry"):
        check(spec)
    spec.config.open_registry = True
    check(spec)


@pytest.mark.parametrize(("variable", "value"), [("MK8S_REGISTRY_PORT", "5111"), ("MK8S_PROFILES", "a,registry")])
def test_a_clones_registry_has_to_be_opened(variable, value, tmp_path, monkeypatch, capsys):
    arguments = [f"--folder={tmp_path}", "--apiserver=apiserver-0=10.98.0.20"]
    monkeypatch.setenv(variable, value)
    assert pki.main(arguments) == 1
    assert "put MK8S_OPEN_REGISTRY=true into .env" in capsys.readouterr().err
    monkeypatch.setenv("MK8S_OPEN_REGISTRY", "true")
    assert pki.main(arguments) == 0


INSECURE = '[[registry]]\nlocation = "{}"\ninsecure = {}\n'.format


@pytest.mark.parametrize(
    ("runtime", "main", "drop_in", "is_refused"),
    [
        ("cri-o 1.35.0", "", "", True),
        ("cri-o 1.34.9", "", "", False),
        ("containerd v2.1.0", "", "", False),
        ("cri-o 1.37.0", "", INSECURE("localhost:5111", "true"), False),
        ("cri-o 1.37.0", INSECURE("localhost", "true"), "", False),
        ("cri-o 1.37.0", INSECURE("localhost:5000", "true"), "", True),
        ("cri-o 1.37.0", INSECURE("localhost:5111", "true"), INSECURE("localhost:5111", "false"), True),
    ],
)
def test_a_crio_that_would_not_pull_is_refused_with_the_lines_to_add(
    runtime, main, drop_in, is_refused, tmp_path, monkeypatch
):
    name, version = runtime.split()
    monkeypatch.setattr(criruntime, "describe", lambda _: criruntime.Runtime(name, "", "", version))
    monkeypatch.setattr(criruntime, "_CONTAINERS_CONFIG", [tmp_path])
    (tmp_path / "registries.conf").write_text(main)
    (tmp_path / "registries.conf.d").mkdir()
    (tmp_path / "registries.conf.d/a.conf").write_text(drop_in)
    config = ClusterConfig(registry=True, registry_program="/bin/registry")
    spec = Spec("shop", config=config, runtime="containerd", endpoint="unix:///nonexistent")
    if is_refused:
        with pytest.raises(ClusterError, match="CRI-O would not pull") as refusal:
            provision._check_registry(spec)
        (tmp_path / "registries.conf.d/mk8s.conf").write_text(str(refusal.value).partition("\n")[2])
    provision._check_registry(spec)


def test_another_program_of_the_same_name_is_not_taken_for_distribution(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", str(tmp_path))
    program = tmp_path / "registry"
    program.write_text("#!/bin/sh\necho registry 1.0\n")
    program.chmod(0o755)
    assert distribution.find() == ""
    program.write_text("#!/bin/sh\necho registry github.com/distribution/distribution/v3 3.0.0\n")
    assert distribution.find(previous=str(tmp_path / "removed")) == str(program)


def test_a_registry_keeps_its_port_although_a_stopped_copy_has_the_same(monkeypatch):
    monkeypatch.setattr(ports, "claim", lambda port: True)
    spec = Spec("shop", ports={"registry": 5111}, config=ClusterConfig(registry=True))
    allocation._allocate_port(spec, "registry", 5111, None, set(), {5111}, Progress(quiet=True))
    assert spec.registry_address == "localhost:5111"


@pytest.mark.parametrize("allows_deletion", [False, True])
def test_the_actions_registry_allows_deletion_only_if_asked(allows_deletion, tmp_path, monkeypatch):
    monkeypatch.setenv("MK8S_HOME", str(tmp_path))
    home = Home("shop")
    home.create()
    config = ClusterConfig(registry=True, registry_refuses_deletion=not allows_deletion)
    config.registry_program = "/bin/registry"
    plan = Plan()
    localregistry.add_to_plan(plan, Spec("shop", ports={"registry": 5000}, config=config), home)
    options = flags.parse(registry.Options, list(plan.processes[-1].flags), "registry", "")
    written = json.loads(registry.configure(options).read_text())
    assert written["storage"]["delete"] == {"enabled": allows_deletion}
