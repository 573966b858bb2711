"""A flag of a local command has its effect or is refused."""

import base64
import json
from types import SimpleNamespace

import pytest

from minik8s.cli.local import joined_node, leaving, up
from minik8s.cli.registry import find
from minik8s.cli.root import run
from minik8s.cluster.operations.images import catalog
from minik8s.cluster.state.home import Home


def mk8s(line):
    return run(*find(line.split()))


@pytest.fixture
def changed(tmp_path, monkeypatch):
    """Make the clusters default and east, with contexts for them and for a remote one. List whose images change."""
    monkeypatch.setenv("MK8S_HOME", str(tmp_path))
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "config"))
    config = {"clusters": [], "contexts": [], "current-context": "default"}
    for name in ("default", "east", "remote"):
        server = {
            "server": f"https://{name}.invalid",
            "certificate-authority-data": base64.b64encode(name.encode()).decode(),
        }
        config["clusters"].append({"name": name, "cluster": server})
        config["contexts"].append({"name": name, "context": {"cluster": name}})
    (tmp_path / "config").write_text(json.dumps(config))
    for home in map(Home, ("default", "east")):
        home.pki.mkdir(parents=True)
        home.spec_file.write_text("{}")
        (home.pki / "ca.crt").write_text(home.name)
    names = []
    monkeypatch.setattr(catalog, "submit", lambda home, *_: names.append(home.name) or 0)
    return names


@pytest.mark.parametrize("flags", ["--name east", "--cluster-name east", "--context east", "--cluster east"])
def test_image_commands_act_on_the_selected_cluster(changed, flags):
    assert mk8s(f"image rm web {flags}") == 0
    assert changed == ["east"]


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("image rm web --context remote", "not on https://remote.invalid"),
        ("image rm web --server https://remote.invalid", "not on https://remote.invalid"),
        ("image rm web --context east --name default", "selects the cluster east"),
        ("image rm web --name default --cluster-name east", "different clusters"),
        ("image rm web --as reader", "--as does not apply"),
        ("kill scheduler --as reader", "--as does not apply"),
        ("kill scheduler --context remote", "--context does not apply"),
    ],
)
def test_flags_for_another_cluster_or_user_are_refused(changed, capsys, line, message):
    assert mk8s(line) == 1
    assert message in capsys.readouterr().err
    assert changed == []


@pytest.mark.parametrize(
    "flag", ["--hollow-nodes=2", "--hollow-crash-rate=1", "--layout=kubeadm", "--subnet=10.70.0.0/16"]
)
def test_a_joined_machine_refuses_flags_that_shape_a_cluster(tmp_path, monkeypatch, capsys, flag):
    monkeypatch.setenv("MK8S_HOME", str(tmp_path))
    monkeypatch.setattr("signal.signal", lambda *_: None)
    monkeypatch.setattr(joined_node, "has_joined", lambda home: True)
    assert mk8s(f"up {flag}") == 1
    assert "takes only --boot" in capsys.readouterr().err


@pytest.mark.parametrize(("given", "seconds"), [(None, -1), (0, 1), (90, 90)])
def test_the_grace_period_reaches_the_drain_of_a_leaving_machine(tmp_path, monkeypatch, given, seconds):
    flags = []
    monkeypatch.setattr(leaving, "run", lambda command, words, uses_kuberc: flags.extend(words))
    leaving._drain(Home("default", tmp_path), SimpleNamespace(node_names=["worker"]), given)
    assert f"--grace-period={seconds}" in flags


def test_a_kuberc_does_not_change_the_apply_of_up(tmp_path, monkeypatch):
    defaults = [{"command": "apply", "options": [{"name": "dry-run", "default": "client"}]}]
    preference = {"apiVersion": "kubectl.config.k8s.io/v1beta1", "kind": "Preference", "defaults": defaults}
    (tmp_path / "kuberc").write_text(json.dumps(preference))
    monkeypatch.setenv("KUBERC", str(tmp_path / "kuberc"))
    strategies = []
    monkeypatch.setattr("minik8s.cli.util.session.execute", lambda _, options: strategies.append(options.dry_run))
    mk8s("apply -f app.yaml")
    result = SimpleNamespace(home=Home("default", tmp_path))
    up.apply_and_wait(SimpleNamespace(filename=["app.yaml"], no_wait=True), result, None, None)
    assert strategies == ["client", "none"]
