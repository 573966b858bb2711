import json
from pathlib import Path
from typing import Any

import pytest

from minik8s.kubeclient.config.kubeconfig import Config
from minik8s.kubeclient.config.kubeconfigfile import ConfigError

#: Records its request, and returns a token made of its argument and a variable.
_PROGRAM = """#!/bin/sh
echo "$KUBERNETES_EXEC_INFO" > "$0.asked"
printf '{"kind": "ExecCredential", "status": {"token": "%s-%s"}}' "$1" "$WHO"
"""


def kubeconfig(folder: Path, program: dict[str, Any]) -> str:
    document = {
        "current-context": "a",
        "contexts": [{"name": "a", "context": {"cluster": "a", "user": "a"}}],
        "clusters": [{"name": "a", "cluster": {"server": "https://far"}}],
        "users": [{"name": "a", "user": {"exec": program}}],
    }
    path = folder / "config"
    path.write_text(json.dumps(document))
    return str(path)


def test_exec_plugin_supplies_the_token(tmp_path: Path) -> None:
    program = tmp_path / "login"
    program.write_text(_PROGRAM)
    program.chmod(0o700)
    variables = [{"name": "WHO", "value": "me"}]
    asked = {"command": str(program), "args": ["secret"], "env": variables, "provideClusterInfo": True}
    config = Config.load(kubeconfig(tmp_path, {**asked, "interactiveMode": "Never"}))
    assert config.bearer_token() == "secret-me"
    request = json.loads((tmp_path / "login.asked").read_text())
    assert request["spec"] == {"interactive": False, "cluster": {"server": "https://far"}}


@pytest.mark.parametrize(
    ("program", "why"),
    [
        ({"command": "/absent", "installHint": "Buy it."}, "cannot run '/absent'.*no such file.*\nBuy it."),
        ({"command": "false"}, "false failed with exit code 1"),
        ({"command": "echo", "args": ["hello"]}, "echo did not print an ExecCredential"),
        ({"command": "echo", "args": ['{"status": {}}']}, "neither a token nor a certificate"),
    ],
)
def test_exec_plugin_failure_is_reported_with_its_cause(tmp_path: Path, program: dict[str, Any], why: str) -> None:
    with pytest.raises(ConfigError, match=why):
        Config.load(kubeconfig(tmp_path, {**program, "interactiveMode": "Never"}))


@pytest.mark.parametrize(
    ("version", "mode", "why"),
    [
        ("v1", "", "interactiveMode must be specified.*set it to Never, IfAvailable or Always"),
        ("v1beta1", "never", "invalid interactiveMode 'never'"),
        ("v1", "IfAvailable", "false failed"),
        ("v1beta1", "", "false failed"),
    ],
)
def test_a_v1_plugin_runs_only_with_an_interactive_mode(tmp_path: Path, version: str, mode: str, why: str) -> None:
    program = {"command": "false", "apiVersion": f"client.authentication.k8s.io/{version}", "interactiveMode": mode}
    with pytest.raises(ConfigError, match=why):
        Config.load(kubeconfig(tmp_path, program))
