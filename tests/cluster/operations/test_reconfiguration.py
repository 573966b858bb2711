"""Edited files of flags, and encryption configurations that cannot read what is stored."""

import copy

import pytest

from minik8s.apiserver.encryption import offline
from minik8s.cluster import ClusterError
from minik8s.cluster.operations.phases import reconfiguration
from minik8s.cluster.operations.recovery import snapshotrestore
from minik8s.cluster.operations.workflow import runner
from minik8s.cluster.operations.workflow.journal import journal_of_up, unfinished
from minik8s.cluster.progress import Progress
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from tests.cluster.operations.keyfiles import key, write_keys
from tests.cluster.operations.stopped import KEY, VALUE, stopped_cluster
from tests.cluster.specs import stored_spec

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
    assert await offline.is_readable(configured, KEY.removeprefix("/registry/"), KEY.encode(), stored) == is_readable


def checked(spec, stored, home, *, is_requested=True):
    """Check a change, and return the flags whose files were edited."""
    change = reconfiguration.Change(copy.deepcopy(spec), stored, journal_of_up(home), QUIET, is_requested=is_requested)
    change.check()
    return change.edited


@pytest.mark.parametrize("was_killed", [False, True])
@pytest.mark.parametrize(
    ("settings", "goes_back"),
    [
        ({"flags": {"scheduler": ["--v=2"]}, "proxy": "nftables"}, True),
        ({"flags": {"apiserver": ["--encryption-provider-config=/keys"]}}, False),
        ({"upstream": {"scheduler": "/kube-scheduler"}}, False),
    ],
)
def test_settings_that_fail_go_back_where_that_is_safe(tmp_path, settings, goes_back, was_killed):
    home = Home("demo", tmp_path)
    home.create()
    before = {"proxy": "iptables"}
    stored_spec("demo", settings=before).save(home)
    spec = stored_spec("demo", settings=before | settings)

    def plan():
        journal = journal_of_up(home)
        change = reconfiguration.Change(spec, Spec.load(home), journal, QUIET, is_requested=True)
        return change.phases(lambda: None), journal

    def launch():
        spec.save(home)
        raise ClusterError("it crashes")

    if was_killed:
        plan()[1].begin("launch")
        spec.save(home)
    phases, journal = plan()
    with pytest.raises(ClusterError, match="it crashes"):
        runner.run([*phases, runner.Phase("launch", "", launch, undo=runner.Undo.KEEP)], journal, QUIET)
    assert Spec.load(home).config.save() == (before if goes_back else before | settings)
    assert bool(unfinished(home)) == (was_killed or not goes_back)


#: What 0.5.0 left when it was killed during ``up --config``, without the workloads.
FORMER_JOURNAL = """{"command":"mk8s up --name halfway --config FILE","phase":"wait","facts":{"previous":{
"file-versions":null,"synced":null,"nodes":null,"ingress-stand-in":null,"ingress-trusted-proxies":null,"hosts":null,
"replaced-flags":null,"disabled-addons":null,"validity":null,"flags":null,"names":null,"published":null,
"snapshots":null,"dual":null,"proxy":null}}}"""


def test_a_journal_under_its_former_name_is_undone_and_then_finished(tmp_path):
    home = Home("halfway", tmp_path)
    home.create()
    stored_spec("halfway", settings={"flags": {"scheduler": ["--v=2"]}}).save(home)
    (home.run / "operation-flags.json").write_text(FORMER_JOURNAL)

    def repeat(launch):
        journal = journal_of_up(home)
        change = reconfiguration.Change(Spec.load(home), Spec.load(home), journal, QUIET, is_requested=True)
        phases = [*change.phases(lambda: None), runner.Phase("launch", "", launch, undo=runner.Undo.KEEP)]
        runner.run(phases, journal, QUIET)

    def crash():
        raise ClusterError("it crashes")

    with pytest.raises(ClusterError, match="the changes were undone"):
        repeat(crash)
    assert not Spec.load(home).config.flags
    assert len(unfinished(home)) == 1
    repeat(lambda: None)
    assert not unfinished(home)


@pytest.mark.long
def test_edits_are_noticed_and_neither_they_nor_a_snapshot_may_lose_objects(tmp_path):
    home = stopped_cluster(tmp_path)
    stored = Spec.load(home)
    flag = f"--encryption-provider-config={tmp_path}/keys"
    stored.config.flags = {"apiserver": [flag]}
    [keys] = write_keys(tmp_path / "keys", key("one"), IDENTITY)
    reconfiguration.record_versions(stored)
    spec = stored
    assert not checked(spec, stored, home)

    write_keys(tmp_path / "keys", key("one"))
    with pytest.raises(ClusterError, match=f"cannot read 1 of the stored objects, such as {KEY}"):
        checked(spec, stored, home)
    assert checked(spec, stored, home, is_requested=False) == {flag}
    with pytest.raises(ClusterError, match="cannot decrypt the snapshot's copy"):
        snapshotrestore.restore_snapshot(home, {KEY: keys.seal(VALUE, KEY.encode())}, [], QUIET)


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
    stored = stored_spec("demo", bridged=False)
    stored.ports = stored.preferred_ports()
    (tmp_path / "file").write_text(content)
    spec = copy.deepcopy(stored)
    spec.config.flags = {component: flags.replace("FILE", str(tmp_path / "file")).split()}
    with pytest.raises(ClusterError, match=f"^{component}.* nothing was changed: .*{error}"):
        checked(spec, stored, home)
    assert not home.path.exists()
