"""Aliases, default flags and plugins, which decide what a command line runs."""

import json
import os

import pytest

from minik8s.cli.__main__ import main

KUBECONFIG = {
    "current-context": "c",
    "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
    "clusters": [{"name": "c", "cluster": {"server": "https://127.0.0.1:1", "insecure-skip-tls-verify": True}}],
    "users": [{"name": "u", "user": {"exec": {"command": "false", "interactiveMode": "Never"}}}],
}


@pytest.fixture
def mk8s(tmp_path, monkeypatch, capsys):
    (tmp_path / "config").write_text(json.dumps(KUBECONFIG))
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "config"))
    monkeypatch.delenv("KUBERC", raising=False)

    def run(line, *more, code=0):
        assert main([*line.split(), *more]) == code
        output = capsys.readouterr()
        return output.err if code else output.out

    return run


def test_aliases_and_defaults_yield_to_typed_flags(mk8s, monkeypatch):
    mk8s("kuberc set --section=defaults --option=output=json", "--command=config view")
    mk8s("kuberc set --section=aliases --name=ctx --command=config --prependarg=get-contexts --option=output=name")
    assert mk8s("-n ctx ctx") == "c\n"
    assert json.loads(mk8s("config view"))["current-context"] == "c"
    assert "current-context: c" in mk8s("config view -oyaml")
    assert mk8s("kuberc view --template={{range.aliases}}{{.name}}{{end}}") == "ctx"
    monkeypatch.setenv("KUBERC", "off")
    assert 'unknown command "ctx"' in mk8s("ctx", code=1)


@pytest.mark.parametrize(
    ("flags", "message"),
    [
        ("--section=aliases --name=a --command=top", "--overwrite"),
        ("--section=aliases --name=a1 --command=top", "only letters"),
        ("--section=defaults --command=get --option=wide", "flag=value"),
        ("--section=defaults --command=get --policy=DenyAll", "--policy should not"),
        ("--section=credentialplugin --policy=Allowlist", "--allowlist-entry is required"),
    ],
)
def test_refused_change_leaves_the_kuberc_as_it_was(mk8s, flags, message):
    mk8s("kuberc set --section=aliases --name=a --command=get")
    before = mk8s("kuberc view")
    assert message in mk8s(f"kuberc set {flags}", code=1)
    assert mk8s("kuberc view") == before


@pytest.mark.parametrize(
    ("policy", "message"),
    [
        ("DenyAll", "may not run"),
        ("Allowlist --allowlist-entry=command=true", "is not permitted"),
        ("Allowlist --allowlist-entry=command=false", "false failed with exit code 1"),
    ],
)
def test_policy_decides_whether_a_credential_plugin_runs(mk8s, policy, message):
    mk8s(f"kuberc set --section=credentialplugin --policy={policy}")
    assert message in mk8s("get pods --server=https://127.0.0.1:1", code=1)
    assert "cannot be reached" in mk8s("get pods --token=t", code=1)


def test_plugin_with_the_longest_name_runs_and_a_shadowed_one_is_reported(mk8s, tmp_path, monkeypatch):
    def execve(path, arguments, environment):
        raise SystemExit(" ".join(map(os.path.basename, arguments)))

    for name in ("a", "a-b_c", "create-lamp", "version"):
        (tmp_path / f"kubectl-{name}").touch(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr(os, "execve", execve)
    for line, started in (("a b-c d", "a-b_c d"), ("a -x b-c", "a -x b-c"), ("create lamp -x", "create-lamp -x")):
        with pytest.raises(SystemExit, match=f"^kubectl-{started}$"):
            mk8s(line)
    assert 'existing command: "mk8s version"\nerror: one plugin warning' in mk8s("plugin list", code=1)


def test_another_tools_name_for_a_command_suggests_ours(mk8s):
    assert mk8s("rm", code=1).endswith("Did you mean this?\n\tdelete\n")
