"""Edited files of flags, and encryption configurations that cannot read what is stored."""

import copy

import pytest

from minik8s.apiserver.encryption import _offline
from minik8s.cluster import ClusterError
from minik8s.cluster.operations._phases import reconfiguration
from minik8s.cluster.operations.recovery import repair
from minik8s.cluster.progress import Progress
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from tests.cluster.operations.keyfiles import key, write_keys
from tests.cluster.operations.stopped import KEY, VALUE, stopped_cluster

QUIET = Progress(quiet=True)
IDENTITY = {"identity": {}}


@pytest.mark.parametrize(
    ("providers", "resource", "is_readable"),
    [
        ([key("two"), key("one")], "*.*", True),
        ([key("two"), IDENTITY], "configmaps", False),
        ([key("one", "another secret")], "configmaps", False),
        ([key("one")], "secrets", False),
    ],
)
async def test_an_object_needs_its_own_key_for_its_own_resource(tmp_path, providers, resource, is_readable):
    stored = write_keys(tmp_path / "keys", key("one"))[0].seal(VALUE, KEY.encode())
    configured = write_keys(tmp_path / "keys", *providers, resource=resource)
    assert await _offline._is_readable(configured, KEY.removeprefix("/registry/"), KEY.encode(), stored) == is_readable


@pytest.mark.long
def test_edits_are_noticed_and_neither_they_nor_a_snapshot_may_lose_objects(tmp_path):
    home = stopped_cluster(tmp_path)
    stored = Spec.load(home)
    flag = f"--encryption-provider-config={tmp_path}/keys"
    stored.settings["flags"] = {"apiserver": [flag]}
    [keys] = write_keys(tmp_path / "keys", key("one"), IDENTITY)
    reconfiguration.check(stored, None, home, QUIET, is_requested=True)
    spec = copy.deepcopy(stored)
    assert not reconfiguration.check(spec, stored, home, QUIET, is_requested=True)

    write_keys(tmp_path / "keys", key("one"))
    with pytest.raises(ClusterError, match=f"cannot read 1 of the stored objects, such as {KEY}"):
        reconfiguration.check(spec, stored, home, QUIET, is_requested=True)
    assert reconfiguration.check(spec, stored, home, QUIET, is_requested=False) == {flag}
    with pytest.raises(ClusterError, match="cannot decrypt the snapshot's copy"):
        repair.restore_snapshot(home, {KEY: keys.seal(VALUE, KEY.encode())}, [], QUIET)


@pytest.mark.parametrize(
    ("component", "flags", "content", "error"),
    [
        (
            "apiserver",
            "--audit-log-path=- --audit-policy-file=FILE",
            "{apiVersion: audit.k8s.io/v1, kind: Policy, rules: [{level: Metdata}]}",
            "Metdata",
        ),
        ("scheduler", "--config=FILE", "{kind: KubeSchedulerConfigurashun}", "KubeSchedulerConfigurashun"),
        ("controllers", "--controllers=deploymnt", "", "deploymnt"),
        ("kubelet", "--config=FILE", "{max-pods: many}", "many"),
        ("proxy", "--config=FILE", "{no-such-flag: 1}", "no-such-flag"),
        ("etcd", "--election-timeout=1", "", "election"),
    ],
)
def test_a_component_refuses_its_flags_and_files_without_being_started(tmp_path, component, flags, content, error):
    home = Home("demo", tmp_path)
    stored = Spec("demo", bridged=False)
    stored.ports = stored.preferred_ports()
    (tmp_path / "file").write_text(content)
    spec = copy.deepcopy(stored)
    spec.settings["flags"] = {component: flags.replace("FILE", str(tmp_path / "file")).split()}
    with pytest.raises(ClusterError, match=f"^{component}.* nothing was changed: .*{error}"):
        reconfiguration.check(spec, stored, home, QUIET, is_requested=True)
    assert not home.path.exists()
