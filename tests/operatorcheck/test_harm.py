"""One cause is one finding, headed by its harm, with identities that hold from check to check."""

import pytest

from minik8s.operatorcheck.baseline import Difference
from minik8s.operatorcheck.checkpoint import Ref
from minik8s.operatorcheck.harm import Severity, Symptom, WrongRun, by_cause, by_harm, identity, severity, worst_first
from minik8s.operatorcheck.points import Action, Point
from minik8s.operatorcheck.report import Finding, Result, as_junit

SAMPLES = {"a", "b"}


def field(path, kind="Widget"):
    return Difference("field", Ref("x.io" if kind == "Widget" else "", kind, "ns", "a"), path, path)


def of_object(category, name):
    return Difference(category, Ref("", "ConfigMap", "ns", name), "", f"{name} is {category}")


NOTE = field("metadata.annotations.x.io/progress")
READY = field("status.ready")


def run(name, *differences, step=1, fault="crash", verb="create", **more):
    point = Point(fault, step, Action(verb, "ConfigMap", name))
    return WrongRun(point, step, worst_first(differences), Symptom.of(differences, SAMPLES), **more)


def grouped(*runs):
    groups = [[each.point.action.name for each in group] for group in by_harm(runs)]
    assert groups == [[each.point.action.name for each in group] for group in by_harm(runs[::-1])]
    return groups


def test_what_is_missing_comes_before_fields_and_notes_come_last():
    differences = [of_object("missing", "x"), of_object("extra", "y"), field("spec.size"), READY, NOTE]
    assert worst_first(reversed(differences)) == differences


def test_only_a_custom_resources_annotations_and_a_status_text_are_cosmetic():
    assert severity(NOTE) == severity(field("status.conditions[type=Ready].message")) == Severity.COSMETIC
    assert severity(field("metadata.annotations.x.io/internal", "Service")) == Severity.WRONG
    assert severity(field("spec.template.metadata.annotations.hash")) == Severity.WRONG


@pytest.mark.parametrize(
    ("difference", "expected"),
    [
        (of_object("missing", "a-data-2"), "missing:ConfigMap:NAME-data-N"),
        (of_object("extra", "a-5d4c5757f-3"), "extra:ConfigMap:NAME-*-N"),
        (of_object("extra", "a-postgres16"), "extra:ConfigMap:NAME-postgres16"),
        (of_object("extra", "token-*"), "extra:ConfigMap:token-*"),
        (field("status.conditions[type=Ready].status"), "field:Widget:NAME:status.conditions"),
        (Difference("failure", Ref("", "", "", ""), "index out of range [3]", ""), "failure:index out of range [N]"),
    ],
)
def test_an_identity_has_no_values_numbers_or_names_of_samples(difference, expected):
    assert identity(difference, SAMPLES) == expected


def test_runs_that_stop_at_different_writes_of_one_handler_have_one_cause():
    early = run("early", NOTE, READY, of_object("missing", "second"), of_object("missing", "third"))
    late = run("late", NOTE, READY, of_object("missing", "third"))
    assert grouped(run("last", NOTE, READY), late, run("again", READY, step=4), early) == [
        ["early", "late", "last", "again"]
    ]


def test_a_side_effect_that_two_bugs_share_does_not_unite_them():
    lost = run("lost", READY, of_object("missing", "x"))
    leaked = run("leaked", READY, of_object("extra", "y"))
    assert grouped(lost, leaked, run("mild", READY)) == [["lost", "mild"], ["leaked"]]


def test_a_wrong_status_in_another_step_is_another_bug():
    assert grouped(run("lost", READY, of_object("missing", "x")), run("mild", READY, step=2)) == [["lost"], ["mild"]]


def test_a_confirmed_run_leads_its_group():
    guessed = run("guessed", of_object("missing", "x"), of_object("missing", "y"), is_confirmed=False)
    assert grouped(guessed, run("seen", of_object("missing", "x"))) == [["seen", "guessed"]]


@pytest.mark.parametrize(
    ("other", "causes"),
    [
        pytest.param(run("a", of_object("extra", "y"), step=5, fault="error-503"), 1, id="the same write"),
        pytest.param(run("b", of_object("missing", "b"), fault="error-500"), 1, id="the next write of a handler"),
        pytest.param(run("a", of_object("extra", "y"), fault="lost-reply"), 2, id="another fault"),
        pytest.param(run("a", of_object("extra", "a"), step=3, fault="error-500", verb="delete"), 2, id="other code"),
    ],
)
def test_different_harms_have_one_cause_if_a_like_fault_meets_the_same_code(other, causes):
    assert len(by_cause([run("a", of_object("missing", "a"), fault="error-500"), other])) == causes


def test_wrong_fields_of_one_object_after_a_like_fault_have_one_cause():
    assert len(by_cause([run("a", field("spec.size"), step=2), run("b", field("spec.image"), step=5)])) == 1


@pytest.mark.parametrize(
    ("aliases", "accepted", "fails"),
    [
        *(("", "a", True), ("", "ab", False), ("a", "a", False), ("a", "b", True), ("a", "", True)),
        *(("ab", "a", False), ("a b", "a", True), ("a b", "ab", False)),
    ],
)
def test_a_finding_is_accepted_by_all_its_identities_or_by_one_name_for_each_harm(aliases, accepted, fails):
    finding = Finding("crash", "summary", "", [], identities=["a", "b"], aliases=[*map(frozenset, aliases.split())])
    result = Result(0, findings=[finding], accepted=frozenset(accepted))
    assert bool(result.bugs) == fails
    assert (b"<failure" in as_junit(result, str)) == fails
    assert ("1 accepted" in result.summary()) != fails
