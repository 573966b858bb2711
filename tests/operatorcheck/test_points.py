"""Fault points have names that hold from run to run, and are tried in an order that suits any budget."""

import pytest

from minik8s.operatorcheck.baseline import Names
from minik8s.operatorcheck.checkpoint import Ref
from minik8s.operatorcheck.earlier import EarlierReport
from minik8s.operatorcheck.points import (
    CLASSES,
    Action,
    Occurrence,
    Point,
    StepActions,
    all_points,
    common_actions,
    merged,
    next_chain,
    schedule,
    without_code,
)

CREATE = Action("create", "ClusterRole", "system:a")
DELETE = Action("delete", "Secret", "other/a")
STEPS = [
    StepActions([], []),
    StepActions([CREATE, *(Action("patch", "Widget/status", "a", n) for n in range(1, 30))], []),
    StepActions([DELETE], [Action("DELETED", "Widget", "a")], frozenset({"Widget"})),
    StepActions([CREATE], []),
]
POINTS = all_points(STEPS, stale=True)


def test_a_write_keeps_its_name_when_the_order_changes_and_a_rare_one_is_left_out():
    a = Occurrence("patch", Ref("", "Pod", "default", "a"), "status")
    b = Occurrence("create", Ref("", "Secret", "other", "b"))
    rare = Occurrence("delete", Ref("", "Pod", "default", "a"))
    actions = common_actions([[a, b, a], [b, a, rare, a], [a, a, b]], Names(), "default")
    assert list(map(str, actions)) == ["patch Pod/status a", "create Secret other/b", "patch Pod/status a #2"]


def test_every_point_is_read_back_from_its_id():
    assert {point.fault for point in POINTS} == set(CLASSES)
    assert [Point.parse(point.id) for point in POINTS] == POINTS


@pytest.mark.parametrize("text", ["", "13", "crash:1", "boom:1:create:Pod:a:1", "stale:1", "crash:1-2:create:Pod:a:1"])
def test_a_malformed_id_is_refused(text):
    with pytest.raises(ValueError):
        Point.parse(text)


def test_the_classes_take_turns_and_each_write_fails_with_one_code():
    order = schedule(POINTS, 0)
    assert {CLASSES[point.fault] for point in order[:5]} == set(CLASSES.values())
    failing = [point[1:] for point in order if CLASSES[point.fault] == "error"]
    assert sorted(failing) == sorted(point[1:] for point in POINTS if point.fault == "crash")


def test_a_repeated_write_does_not_crowd_out_the_others():
    crashes = [point.action.kind for point in schedule(POINTS, 0) if point.fault == "crash"]
    assert sorted(crashes[:3]) == ["ClusterRole", "Secret", "Widget/status"]


def test_the_seed_decides_the_order():
    assert schedule(POINTS, 1) == schedule(POINTS, 1) != schedule(POINTS, 2)


def test_equivalent_points_are_merged():
    pods = [Action("create", "Pod", f"web-{number}") for number in range(4)]
    statuses = [Action("patch", "Widget/status", "a", number) for number in (1, 2, 3)]
    patches = [Action("patch", "Secret", "a", number) for number in (1, 2, 3)]
    events = [Action("ADDED", "Pod", pod.name) for pod in pods]
    steps = [
        StepActions([], []),
        StepActions([*pods, *statuses, *patches], events),
        StepActions([*pods, DELETE], events, repeats=1),
    ]
    points = merged(all_points(steps, stale=False), steps)
    assert [(point.step, point.action) for point in points if point.fault in ("crash", "unseen")] == [
        *((1, action) for action in (pods[0], pods[3], statuses[0], statuses[2], *patches, events[0])),
        (2, DELETE),
    ]


def test_a_run_takes_one_point_for_each_step_and_leaves_room_for_a_long_fault():
    long = Point("unseen-until-next", 2, Action("DELETED", "Widget", "a"))
    queue = [long, Point("crash", 3, CREATE), Point("crash", 1, CREATE), Point("lost-reply", 1, CREATE)]
    assert next_chain(queue, []) == [queue[2], long]


def test_points_like_a_wrong_one_wait_until_no_other_is_left():
    alike = Point("crash", 1, CREATE)
    novel = Point("lost-reply", 1, CREATE)
    assert next_chain([alike, novel], [Point("crash", 3, CREATE)]) == [novel]
    assert next_chain([alike], [Point("crash", 3, CREATE)]) == [alike]


def test_a_continued_check_skips_what_passed_under_any_seed_and_begins_with_what_went_wrong():
    passed, rest, failed = (Point(fault, 1, CREATE) for fault in ("error-503", "crash", "lost-reply"))
    earlier = EarlierReport(["1. create"], {without_code(passed): "passed", rest: "not run", failed: "failed"})
    assert earlier.split([passed, rest, failed]) == ({passed: "passed"}, [failed, rest])
    assert not earlier.obstacle(["1. create"])
    assert earlier.obstacle(["1. other"])
    assert EarlierReport([], {passed: "passed"}).obstacle([])
