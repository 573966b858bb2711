"""Changing a sample from A to B must end as creating B does, but for what is rightly left of A."""

import pytest

from minik8s.operatorcheck.edits import Edit
from minik8s.operatorcheck.transitions import findings, has_effect, is_caught_up, is_comparable, lag
from tests.operatorcheck.states import IMAGE, SAMPLE, A, from_a, judged, obj, workload


def test_a_field_that_only_a_creation_reads_is_a_finding_in_either_direction():
    b = [workload("b"), *A[1:]]
    assert judged(b, b) is None
    assert judged(b, A, is_undo=True) is None
    [finding] = findings([judged(b, A), judged(b, b, is_undo=True)], [])
    assert finding.summary == "A change of spec.image in a Widget does not reach its StatefulSet"
    assert finding.identities == ["ignored-change:Widget:spec.image"]
    assert not finding.is_warning


def test_a_field_that_only_the_update_adds_is_not_a_finding():
    assert judged([workload("b"), *A[1:]], [workload("b", restarted="now"), *A[1:]]) is None


def test_a_change_that_arrives_in_part_is_only_a_warning():
    assert judged([workload("b", bootstrap="b"), *A[1:]], [workload("b"), *A[1:]]).is_doubtful


def test_an_object_must_go_with_its_feature_unless_it_holds_data_or_is_an_old_revision():
    assert [each.kind for each in judged([A[0], A[3]], A).differences] == ["Service"]
    revision = obj("ConfigMap", "config-bbb")
    assert judged([*A[:3], revision], [*A, revision]) is None
    assert judged([*A[:3], revision], [*A, revision], is_undo=True) is None
    assert judged([*A, obj("Ingress", "a")], [*A, obj("Ingress", "a")], is_undo=True)


def test_nothing_is_concluded_if_admission_gave_the_two_samples_different_specs():
    assert lag(SAMPLE, IMAGE, from_a(workload("c"), *A[1:], value="c"), from_a(*A), [SAMPLE], is_undo=False) is None


def test_an_edit_is_not_compared_if_creating_the_sample_with_it_is_incomplete():
    assert not is_comparable(Edit("switch", ("spec", "paused"), None, True), from_a(), [SAMPLE])
    assert is_comparable(Edit("switch", ("spec", "expose"), True, False), from_a(A[0]), [SAMPLE])


def test_a_change_to_the_sample_alone_does_not_count_as_an_effect():
    assert not has_effect(from_a(*A), SAMPLE)
    assert has_effect(from_a(workload("b"), *A[1:]), SAMPLE)


def test_all_ignored_changes_of_one_kind_of_sample_are_one_finding():
    port = [A[0], obj("Service", "a", spec={"port": 1}), *A[2:]]
    [finding] = findings([judged([workload("b"), *A[1:]], A), judged(port, A)], [])
    assert finding.summary.endswith("does not reach its StatefulSet, Service")


@pytest.mark.parametrize(
    ("more", "is_undo", "is_doubtful"),
    [
        ({"template": {"metadata": {"labels": {"a": "b"}}}}, True, True),
        ({"template": {"metadata": {"labels": {"a": "b"}}}}, False, False),
        ({"replicas": 2}, True, True),
        ({"replicas": 2}, False, False),
        ({"volumeClaimTemplates": [{"size": "2Gi"}]}, False, True),
        ({"env": "b"}, True, False),
    ],
)
def test_a_shared_field_may_outlast_its_setting_and_an_immutable_one_may_stay(more, is_undo, is_doubtful):
    added = Edit("add", ("spec", "image"), None, "b")
    b = [workload(**more), *A[1:]]
    changed = from_a(*b, value="a") if is_undo else from_a(*A)
    assert lag(SAMPLE, added, from_a(*b), changed, [SAMPLE], is_undo=is_undo).is_doubtful == is_doubtful


def test_a_fault_that_makes_the_operator_follow_an_ignored_change_is_told_from_other_harm():
    ignored = judged([workload("b"), *A[1:]], A)
    [followed] = from_a(workload("b"), *A[1:], value="a")
    [other_field] = from_a(workload(replicas=0), *A[1:], value="a")
    [lost] = from_a(*A[1:], value="a")
    assert [is_caught_up(ignored, each) for each in (followed, other_field, lost)] == [True, False, False]


def test_a_change_of_a_template_need_not_reach_what_was_made_from_it():
    template = SAMPLE._replace(kind="WidgetTemplate")
    found = lag(template, IMAGE, from_a(workload("b"), *A[1:]), from_a(*A), [SAMPLE], is_undo=False)
    assert found.is_doubtful


def test_a_finding_is_headed_by_what_must_follow_and_not_by_a_claim():
    b = [workload("b"), A[1], obj("PersistentVolumeClaim", "data", spec={"image": "b"}), A[3]]
    [finding] = findings([judged(b, A)], [])
    assert finding.summary.endswith("does not reach its StatefulSet")
