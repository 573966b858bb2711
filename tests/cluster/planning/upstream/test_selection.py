"""``--upstream`` and the cluster file's ``upstream`` select binaries, and the stored setting follows them."""

import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.operations.lifecycle.up import UpOptions, flags
from minik8s.cluster.operations.lifecycle.up.desiredspec import desired_spec
from minik8s.cluster.planning.config import loader, settings, upstreamflag
from minik8s.cluster.planning.upstream import selection
from tests.cluster.specs import stored_spec


def after(stored, *arguments, **options):
    return desired_spec("demo", UpOptions(upstream=upstreamflag.parse(list(arguments)), **options), stored)


def stored(**upstream):
    return stored_spec("demo", nodes=2, settings={"upstream": upstream} if upstream else {})


@pytest.mark.parametrize(
    ("argument", "expected"),
    [
        ("scheduler=/k/s", {"scheduler": "/k/s"}),
        ("kube-controller-manager=/k/c", {"controllers": "/k/c"}),
        ("/k/a=b/kube-proxy", {"proxy": "/k/a=b/kube-proxy"}),
        ("kubelet-node-2=/k/a=b", {"kubelet-node-2": "/k/a=b"}),
        ("apiserver=", {"apiserver": ""}),
    ],
)
def test_an_argument_names_a_component_and_a_path(argument, expected):
    assert upstreamflag.parse([argument]) == expected


def test_a_relative_path_is_stored_absolute_and_a_bare_name_is_looked_up(tmp_path, monkeypatch):
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin/kubelet").touch(0o755)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PATH", "bin")
    found = upstreamflag.parse(["kubelet", "proxy=x/kube-proxy"])
    assert found == {"kubelet": f"{tmp_path}/bin/kubelet", "proxy": f"{tmp_path}/x/kube-proxy"}


@pytest.mark.parametrize(
    ("arguments", "complaint"),
    [
        (["scheduler"], "want COMPONENT=PATH"),
        (["proxy=/a", "/b/kube-proxy"], "names proxy twice"),
        (["kubelet-node-3=/a"], "no component 'kubelet-node-3'; use one of .*kubelet-node-2"),
        (["etcd=/a"], "use --etcd URL"),
    ],
)
def test_a_wrong_argument_is_refused(arguments, complaint):
    with pytest.raises(ClusterError, match=complaint):
        after(stored(), *arguments)


def test_a_cluster_of_our_components_has_no_such_setting():
    assert after(stored()).as_dict() == stored().as_dict()
    assert after(stored(scheduler="/s"), "scheduler=").as_dict() == stored().as_dict()


def test_the_choice_is_kept_and_changed_entry_by_entry():
    before = stored(scheduler="/s")
    assert selection.programs(after(before)) == {"scheduler": "/s"}
    assert selection.programs(after(before, "controllers=/c")) == {"scheduler": "/s", "controllers": "/c"}
    assert before == stored(scheduler="/s")


def test_one_node_can_differ_from_the_others_until_the_component_is_named_again():
    mixed = after(stored(kubelet="/k"), "kubelet-node-1=", nodes=3)
    assert selection.nodes_with(mixed, "kubelet") == ["node-2", "node-3"]
    assert selection.nodes_with(after(mixed, "kubelet=/k"), "kubelet") == ["node-1", "node-2", "node-3"]


def configuration(folder, text):
    (folder / "cluster.yaml").write_text(text)
    return loader.read(folder / "cluster.yaml")[0]


def test_the_cluster_file_replaces_the_stored_choice_and_the_flag_wins(tmp_path):
    config = configuration(tmp_path, "upstream: {scheduler: bin/s, proxy: /p}\nnodes: [{}, {upstream: {kubelet: /k}}]")
    spec = after(stored(apiserver="/a"), "proxy=", config=settings.from_config(config, "demo", tmp_path))
    assert selection.programs(spec) == {"scheduler": f"{tmp_path}/bin/s", "kubelet-node-2": "/k"}


def test_flags_for_upstreams_binaries_are_not_checked_against_ours(tmp_path):
    text = """
    upstream: {scheduler: /s}
    flags: {scheduler: {a: 1}, controllers: {b: 1}, kubelet: {c: 1}}
    nodes: [{flags: {kubelet: {d: 1}}}, {upstream: {kubelet: /k}, flags: {kubelet: {e: 1}}}]
    """
    ours = flags._flags_of_ours(configuration(tmp_path, text), {"controllers": "/c"})
    assert ours == [("kubelet", {"c": "1"}), ("kubelet", {"d": "1"})]
