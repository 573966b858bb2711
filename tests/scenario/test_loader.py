"""Reading scenario files."""

import pytest

from minik8s.scenario import ScenarioError
from minik8s.scenario.loader import load
from tests.conftest import REPOSITORY

HEAD = "kind: Scenario\nname: demo\nsteps:\n- create: {name: web}\n"


@pytest.mark.parametrize(
    "file", sorted((REPOSITORY / "examples" / "scenarios").glob("*.yaml")), ids=lambda file: file.name
)
def test_example_is_valid_and_named_like_its_file(file):
    assert load(file).name == file.stem


def test_durations_become_seconds_and_numbers_need_no_quotes(tmp_path):
    file = tmp_path / "s.yaml"
    file.write_bytes(
        ("\ufeff" + HEAD + "- wait: 1m30s\n- create: {name: b, cpu: 1, behavior: {crash-rate: 2}}\n")
        .replace("\n", "\r\n")
        .encode()
    )
    _, wait, create = (step.action for step in load(file).steps)
    assert (wait.duration, create.cpu, create.behavior) == (90, "1", {"crash-rate": "2"})


@pytest.mark.parametrize(
    ("more", "message"),
    [
        ("- chrun: {}", "s.yaml:5: steps[1].chrun: unknown field; did you mean churn?"),
        ("- roll: {nam: web}", "steps[1].roll.nam: unknown field; did you mean name?"),
        ("- roll: web", "steps[1].roll: must be a mapping with the fields name"),
        ("- roll", "steps[1]: must be a mapping with the fields create"),
        ("- roll: {name: db}", "steps[1]: no earlier step creates db"),
        ("- create: {name: web}", "web was already created"),
        ("- {roll: {name: web}, wait: 1s}", "a step has exactly one of"),
        ("- wait: 30", "invalid duration '30'"),
        ("- wait: {duration: 1s, for: x}", "steps[1].wait.for: unknown field"),
        ("- drain: {}", "give zone, nodes or both"),
        ("- churn: {name: web, rate: 0, duration: 1s}", "rate: must be greater than 0"),
        ("- create: {name: a, replicas: yes}", "replicas: must be a valid integer"),
        ("- create: {name: a, cpu: much}", "steps[1].create.cpu: "),
        ("- create: {name: a, behavior: {start: 1s}}", "unknown annotation hollow.minik8s.io/start"),
        ("- create: {name: a, kind: Job}\n- scale: {name: a, replicas: 1}", "cannot scale a, which is a Job"),
        ("- createObjects: {objects: [{kind: Pod}]}", "needs apiVersion, kind and metadata.name"),
        ("name: again", "s.yaml: line 5: duplicate key 'name'"),
        ("---\nkind: Pod", "a second document"),
        ("- [", "s.yaml"),
    ],
)
def test_mistake_is_reported_with_its_place(tmp_path, more, message):
    (tmp_path / "s.yaml").write_text(f"{HEAD}{more}\n")
    with pytest.raises(ScenarioError) as raised:
        load(tmp_path / "s.yaml")
    assert message in str(raised.value)


def test_missing_file_and_other_manifest_are_refused(tmp_path):
    with pytest.raises(ScenarioError, match="no such file"):
        load(tmp_path / "none.yaml")
    with pytest.raises(ScenarioError, match="is not a scenario"):
        load(REPOSITORY / "examples" / "01-hello.yaml")
