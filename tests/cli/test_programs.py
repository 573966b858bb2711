"""The programs that `mk8s` starts reach the cluster that it acts on, not the one in ~/.kube/config."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from minik8s.cli.flaggroups import GlobalOptions
from minik8s.cli.flags import parse
from minik8s.cli.util.environment import environment_with_context
from minik8s.kubeclient.config.kubeconfig import Config


def write_kubeconfig(path: Path, *names: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    clusters = [{"name": name, "cluster": {"server": f"https://{name}.invalid"}} for name in names]
    contexts = [{"name": name, "context": {"cluster": name}} for name in names]
    path.write_text(json.dumps({"current-context": names[0], "clusters": clusters, "contexts": contexts}))


@pytest.fixture(autouse=True)
def machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    write_kubeconfig(tmp_path / ".kube/config", "production")
    write_kubeconfig(tmp_path / "clusters/default/kubeconfig", "mk8s-default", "learner")
    write_kubeconfig(tmp_path / "clusters/second/kubeconfig", "mk8s-second")
    for name in ("default", "second"):
        (tmp_path / "clusters" / name / "cluster.json").touch()
    monkeypatch.delenv("KUBECONFIG", raising=False)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("MK8S_HOME", str(tmp_path / "clusters"))
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")


def mk8s(*arguments: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([sys.executable, "-m", "minik8s", *arguments], capture_output=True, text=True, check=False)


def test_plugin_gets_the_local_cluster_unless_kubeconfig_is_set(tmp_path: Path, monkeypatch) -> None:
    plugin = tmp_path / "kubectl-where"
    plugin.write_text('#!/bin/sh\necho "$KUBECONFIG" "$@"\n')
    plugin.chmod(0o755)
    assert mk8s("where", "-n", "shop").stdout == f"{tmp_path}/clusters/default/kubeconfig -n shop\n"
    monkeypatch.setenv("KUBECONFIG", "one:two")
    assert mk8s("where").stdout == "one:two\n"


@pytest.mark.parametrize(
    ("flags", "variable", "cluster"),
    [
        ([], "", "mk8s-default"),
        (["--context=learner"], "", "learner"),
        (["--cluster-name=second"], "", "mk8s-second"),
        ([], ".kube/config", "production"),
        (["--cluster-name=second"], ".kube/config", "mk8s-second"),
        (["--kubeconfig=clusters/second/kubeconfig"], ".kube/config", "mk8s-second"),
    ],
)
def test_editor_and_diff_get_the_selected_cluster(tmp_path: Path, monkeypatch, flags, variable, cluster) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("KUBECONFIG", variable)
    with environment_with_context(parse(GlobalOptions, flags)) as variables:
        monkeypatch.setenv("KUBECONFIG", variables["KUBECONFIG"])
        assert Config.load().server == f"https://{cluster}.invalid"


def test_misspelled_cluster_name_does_not_select_the_users_own_kubeconfig() -> None:
    done = mk8s("config", "current-context", "--cluster-name=secnod")
    assert (done.returncode, done.stdout) == (1, "")
    assert "there is no cluster secnod" in done.stderr
