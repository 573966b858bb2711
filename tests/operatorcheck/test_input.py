"""Bad flags, manifests and step files are refused before a cluster starts; good ones become the right steps."""

import pytest

from minik8s.cli.__main__ import main
from minik8s.cli.local.operator import _read_manifests
from minik8s.cluster.host.sandbox import Root
from minik8s.operatorcheck.earlier import read_accepted
from minik8s.operatorcheck.setup import Setup, expanded
from minik8s.operatorcheck.stepfile import read_steps
from minik8s.operatorcheck.steps import Target, creating, default_steps

WIDGET = "{apiVersion: x.io/v1, kind: Widget, metadata: {name: a}}"


@pytest.fixture
def refusal(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("minik8s.operatorcheck.command.Explorer", None)
    monkeypatch.setattr("gc.freeze", lambda: None)
    (tmp_path / "a.yaml").write_text(f"---\n{WIDGET}")

    def run(line, text=""):
        (tmp_path / "f.yaml").write_text(text)
        assert main(["operator", "check", *line.split()]) == 2
        return capsys.readouterr().err

    return run


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("", "f.yaml: a step file is a mapping"),
        ("- delete: a/b", "f.yaml: a step file is a mapping"),
        ("step: []", "f.yaml:1: step: unknown field; did you mean steps?"),
        ("steps: []", "must be a list of at least one step"),
        ("steps:\n- delet: a/b", "f.yaml:2: steps[0].delet: unknown field; did you mean delete?"),
        ("steps:\n- delete: a/b\n  apply: a.yaml", "exactly one of apply, patch and delete"),
        ("steps:\n- delete: a/b\n  delete: a/c", "f.yaml: line 3: duplicate key"),
        ("steps:\n- delete: a/b\n- delete: a b", "f.yaml:3: steps[1].delete: must be KIND/NAME"),
        ("steps:\n- patch: a/b", "steps[0].with: must be a merge patch"),
        ("steps:\n- apply: gone.yaml", 'gone.yaml" does not exist'),
        ("steps:\n- apply: {kind: A}", "an object needs apiVersion and kind"),
        ("steps:\n- delete: a/b\n---\nsteps: []", "a second document"),
        ("steps:\n- apply: {apiVersion: v1, kind: A, metadata: {name: a, namespace: 1}}", "put it in quotes"),
        ("steps: [", "f.yaml"),
    ],
)
def test_a_bad_step_file_is_explained(refusal, text, message):
    assert message in refusal("--steps f.yaml -- true", text)


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("-- true", "name the samples with --apply"),
        ("--aply a.yaml -- true", "unknown flag: --aply"),
        ("--apply a.yaml --jobs many -- true", "many"),
        ("--apply a.yaml", "name the operator"),
        ("--apply a.yaml true", "the operator's command goes after --"),
        ("--apply a.yaml -- ./nothing", "./nothing: there is no such command"),
        ("--apply f.yaml -- true", "f.yaml holds no objects"),
        ("--apply a.yaml --only 13 -- true", "use a fault point from a report"),
        ("--apply a.yaml --only stale:1-9 -- true", "there are only 4 steps"),
        ("--apply a.yaml --budget 0s -- true", "--budget must be more than 0s"),
        ("--apply a.yaml --json ./a.yaml -- true", "named twice"),
        ("--apply a.yaml --junit no/x.xml -- true", "cannot write a report to no/x.xml"),
        ("--apply a.yaml --deployment x -- true", "the setup has no Deployment x"),
        ("--apply a.yaml --in-cluster", "--in-cluster is for a COMMAND"),
        ("--apply a.yaml --accept gone -- true", "gone"),
        ("--apply a.yaml --accept a.yaml -- true", "a.yaml:1: use an identity from a report"),
        ("--apply a.yaml --accept f.yaml --json f.yaml -- true", "named twice"),
        ("--apply a.yaml --resume gone -- true", "gone"),
        ("--apply a.yaml --resume a.yaml --json a.yaml -- true", "not a report that --json has written"),
        ("--apply a.yaml --resume f.yaml --only undisturbed -- true", "use one of them"),
        ("--apply a.yaml --context prod -- true", "starts clusters of its own"),
    ],
)
def test_bad_flags_are_explained(refusal, line, message):
    assert message in refusal(line)


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("{apiVersion: apps/v1, kind: Deployment, metadata: {name: a}}", "Deployment a"),
        ("{apiVersion: v1, kind: Service, metadata: {name: a}, spec: [1]}", "Service a"),
        ("{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: a}}", "Definition a"),
    ],
)
def test_a_malformed_setup_object_is_named(refusal, text, message):
    assert message in refusal("--setup f.yaml --apply a.yaml -- true", f"---\n{text}")


def test_a_step_file_names_objects_and_files_beside_it(tmp_path):
    (tmp_path / "a.yaml").write_text(f"---\n{WIDGET}")
    (tmp_path / "s.yaml").write_text("steps:\n- apply: a.yaml\n- {delete: [wg/a, wg/b], namespace: n1, name: clean up}")
    apply, delete = read_steps(str(tmp_path / "s.yaml"), _read_manifests)
    assert apply.changes[0].target == Target("Widget", "a", "", "x.io/v1")
    assert delete.name == "clean up"
    assert [change.target for change in delete.changes] == [Target("wg", "a", "n1"), Target("wg", "b", "n1")]


def test_the_default_steps_leave_what_supports_a_custom_resource():
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "s"}}
    widget = {"apiVersion": "x.io/v1", "kind": "Widget", "metadata": {"name": "a"}}
    steps = [[str(change.target) for change in step.changes] for step in default_steps([secret, widget])]
    assert steps == [["secret/s", "widget/a"], ["widget/a"], ["widget/a"], ["widget/a"]]


def test_derived_steps_follow_the_four_fixed_ones():
    spec = {"replicas": 1, "image": "a:1", "tls": False, "storage": "1Gi"}
    widget = {"apiVersion": "x.io/v1", "kind": "Widget", "metadata": {"name": "a"}, "spec": spec}
    login = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "s"}, "stringData": {"key": "k"}}
    steps = {step.name: step.changes for step in default_steps([login, widget])}
    assert list(steps) == [
        *("create", "update", "delete", "create again"),
        *("scale up", "scale down", "scale up again", "change an image", "resize", "change the other samples"),
        *("switch", "switch back", "switch again"),
    ]
    assert steps["scale down"][0].undoes is steps["scale up"][0]
    assert steps["scale up again"][0].undoes is steps["scale down"][0]
    assert steps["change the other samples"][0].candidates[0].patch() == {"data": {"key": "bmV3aw=="}}


def test_kubebuilders_samples_for_two_versions_become_two_objects_with_a_spec():
    samples = [
        {"apiVersion": f"x.io/{version}", "kind": "Widget", "metadata": {"name": "sample"}, "spec": None}
        for version in ("v1", "v2")
    ]
    assert [(str(change.target), change.body["spec"]) for change in creating(samples)] == [
        ("widget/sample", {}),
        ("widget/sample-v2", {}),
    ]


def test_a_command_without_arguments_gets_those_of_its_container_unless_that_runs_an_interpreter():
    def setup(*command):
        variables = [{"name": "NODE", "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}}]
        container = {"name": "c", "image": "i", "command": list(command), "args": ["-n=$(NS)"], "env": variables}
        spec = {"template": {"spec": {"containers": [container]}}}
        return Setup(
            [{"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "d"}, "spec": spec}], "n", "d"
        )

    assert setup("/manager", "run").arguments == ["run", "-n=$(NS)"]
    assert setup("/manager").takes_arguments(["bin/manager"])
    assert not setup("/manager").takes_arguments(["bin/manager", "-v"])
    assert not setup("/bin/sh", "-c").takes_arguments(["bin/manager"])
    assert setup().unavailable_variables() == ["NODE"]
    assert expanded("$(NS) $$(NS) $(NO)", {"NS": "a"}) == "a $(NS) $(NO)"


@pytest.mark.parametrize("gap", ["  ", "\t", "\xa0", ""])
def test_accepted_findings_may_have_comments(tmp_path, gap):
    (tmp_path / "accepted").write_text(
        f"{gap}# known\n\n    missing:Service:NAME{gap}# since 1.2\nfailure:a step is refused\n"
    )
    assert read_accepted(str(tmp_path / "accepted")) == {"missing:Service:NAME", "failure:a step is refused"}


def test_a_file_in_the_operators_root_never_changes_the_machines(tmp_path):
    machine = tmp_path / "machine"
    (machine / "real").mkdir(parents=True)
    (machine / "real/file").write_text("the machine's")
    (machine / "link").symlink_to(machine / "real")
    (machine / "real/alias").symlink_to(machine / "real/file")
    root = Root(tmp_path / "root")
    root.write(machine / "link/alias", b"the operator's")
    root.write(machine / "link/file", None)
    assert (machine / "real/file").read_text() == "the machine's"
    assert (root.directory(machine / "real") / "alias").read_text() == "the operator's"
