"""A cluster file's flags, and the files that they name, reach the services of the control plane."""

import shlex

import pytest
import yaml

from minik8s.cluster import ClusterError
from minik8s.cluster.operations.lifecycle.up import configfile
from minik8s.cluster.planning.options import UpOptions
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.compose import files, provision
from minik8s.cluster.providers.compose.provider import ComposeProvider
from minik8s.cluster.state.home import Home
from tests.cluster.specs import stored_spec

KIND = """
nodes:
- extraMounts: [{hostPath: ./oidc.yaml, containerPath: /etc/oidc/config.yaml}]
  kubeadmConfigPatches:
  - |
    kind: ClusterConfiguration
    apiServer:
      extraArgs: {authentication-config: /oidc/config.yaml, service-account-issuer: "it's $HOME"}
      extraVolumes: [{name: oidc, hostPath: /etc/oidc, mountPath: /oidc}]
"""


@pytest.fixture
def configure(tmp_path, monkeypatch):
    """Return a function that gives a stored cluster a file, and returns its provider."""
    home = Home("demo", tmp_path)
    (home.path / "compose").mkdir(parents=True)
    stored = stored_spec("demo", settings={"compose": {"COMPOSE_PROJECT_NAME": "demo"}})
    files.write(home.path / "compose", stored)
    (tmp_path / "oidc.yaml").write_text("jwt: []")
    monkeypatch.setattr(configfile.flags, "check", lambda *_: None)  # it starts the components

    def provider_with(text):
        (tmp_path / "cluster.yaml").write_text(text)
        options = UpOptions("demo", parent=tmp_path, provider="compose", dry_run=True)
        options = configfile.ClusterConfigFile(str(tmp_path / "cluster.yaml")).fill_in(
            options, stored, Progress(quiet=True)
        )
        return ComposeProvider(home, provision.desired_spec(options, home, stored))

    return provider_with


def test_each_replica_gets_the_flags_and_a_readable_copy_until_that_is_undone(configure):
    provider = configure(KIND)
    file = provider.project.directory / files.CONTROL_PLANE
    before = file.read_text()
    with provider.write_flags():
        services = yaml.safe_load(file.read_text())["services"]
    assert file.read_text() == before
    [copy] = provider.project.directory.glob("*-files/*")
    assert (copy.read_text(), copy.stat().st_mode & 0o777) == ("jwt: []", 0o644)
    for service in (services["apiserver-0"], services["apiserver-1"]):
        words = shlex.split(service["command"][-1])
        assert f"--authentication-config=/flag-files/{copy.name}" in words
        assert [word for word in words if "issuer" in word] == ["--service-account-issuer=it's $$HOME"]
        assert service["volumes"] == [f"./{copy.parent.name}:/flag-files:ro,z"]


@pytest.mark.parametrize(
    ("text", "complaint"),
    [
        ("flags: {kubelet: {max-pods: 7}}", "leave out flags.kubelet"),
        ("nodes: [{extraMounts: [{hostPath: /a, containerPath: /b}]}]", "leave out the mount at /b"),
        ("listen: [example.test]", "leave out listen"),
        ("flags: {apiserver: {audit-log-path: a.log}}", "does not go with --audit-log-path"),
        ("flags: {apiserver: {encryption-provider-config: oidc.yaml}}", "does not go with --encryption"),
        ("flags: {apiserver: {oidc-ca-file: missing}}", "which this machine does not have"),
    ],
)
def test_what_would_not_reach_the_containers_is_refused(configure, text, complaint):
    with pytest.raises(ClusterError, match=complaint):
        configure(text)
