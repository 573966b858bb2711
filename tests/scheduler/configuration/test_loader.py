"""Loading and validating a KubeSchedulerConfiguration."""

from pathlib import Path
from typing import Any

import pytest
import yaml

from minik8s.scheduler.options import read
from tests.scheduler.configuration.samples import HEAD


def write(folder: Path, **fields: Any) -> str:
    file = folder / "scheduler.yaml"
    file.write_text(yaml.safe_dump(HEAD | fields))
    return f"--config={file}"


def test_config_file_sets_flags_and_the_command_line_overrides_them(tmp_path: Path) -> None:
    election = {"leaseDuration": "1m", "renewDeadline": "40s", "resourceName": "mine"}
    config = write(tmp_path, leaderElection=election, clientConnection={"kubeconfig": "/k"}, podMaxBackoffSeconds=30)
    options = read([config, "--leader-elect-renew-deadline=30s"])
    assert (options.leader_elect_lease_duration, options.leader_elect_renew_deadline) == (60, 30)
    assert (options.kubeconfig, options.leader_elect_resource_name) == ("/k", "mine")
    assert options.configuration is not None
    assert options.configuration.podMaxBackoffSeconds == 30
    assert read([]).configuration is None


def profile(**fields: Any) -> dict[str, Any]:
    return {"profiles": [fields]}


def plugins(point: str, **sets: str) -> dict[str, Any]:
    return profile(plugins={point: {which: [{"name": name}] for which, name in sets.items()}})


@pytest.mark.parametrize(
    ("fields", "said"),
    [
        ({"enableProfiling": True}, "enableProfiling is not supported"),
        ({"apiVersion": "kubescheduler.config.k8s.io/v1beta3"}, "apiVersion: Input should be"),
        ({"leaderElection": {"leaseDuration": "soon"}}, "leaderElection.leaseDuration: invalid duration"),
        ({"podInitialBackoffSeconds": 20}, "podMaxBackoffSeconds must be greater"),
        ({"profiles": [{}, {}]}, "schedulerName of its own"),
        (plugins("permit", enabled="Mine"), "profiles.0.plugins.permit is not supported"),
        (plugins("score", enabled="Mine"), "score: there is no plugin Mine"),
        (plugins("score", enabled="NodePorts"), "NodePorts does not extend this point"),
        (plugins("multiPoint", disabled="DefaultPreemption"), "DefaultPreemption cannot be disabled"),
        (plugins("preScore", disabled="*"), "is disabled at preScore alone"),
        (profile(pluginConfig=[{"name": "ImageLocality"}]), "ImageLocality takes no arguments"),
        (profile(pluginConfig=[{"name": "NodeResourcesFit", "args": {"x": 1}}]), "x is not supported"),
        ({"extenders": [{"urlPrefix": "http://x", "preemptVerb": "p"}]}, "extenders.0.preemptVerb is not supported"),
        ({"extenders": [{"urlPrefix": "http://x", "prioritizeVerb": "p"}]}, "must have a positive weight"),
        ({"extenders": [{"urlPrefix": "http://x", "bindVerb": "b"}] * 2}, "only one extender can implement bind"),
        ({"extenders": [{"urlPrefix": "https://x", "tlsConfig": {"caFile": "/none"}}]}, "caFile"),
        ({"kind": "KubeletConfiguration"}, "kind KubeletConfiguration is not read here"),
    ],
)
def test_unsupported_settings_are_rejected_by_name(
    fields: dict[str, Any], said: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(SystemExit) as ended:
        read([write(tmp_path, **fields)])
    assert ended.value.code == 2
    assert said in capsys.readouterr().err
