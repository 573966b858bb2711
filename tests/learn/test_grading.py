"""A grade does not blame the learner for what the machine lacks."""

from types import SimpleNamespace

import pytest

from minik8s.learn import CourseError, Verdict, grading


@pytest.mark.parametrize("lacks_pod_network", [False, True])
def test_a_failure_without_a_pod_network_is_the_machines(tmp_path, monkeypatch, lacks_pod_network):
    (tmp_path / "answer.yaml").touch()
    verdicts = [Verdict("It is applied.", ""), Verdict("It answers.", "It does not.")]
    monkeypatch.setattr(grading, "_attempt", lambda *_: iter(verdicts))
    course = SimpleNamespace(workspace=lambda _: tmp_path, start=lambda _: None, lacks_pod_network=lacks_pod_network)
    grade = grading.grade(course, SimpleNamespace(name="services", is_build=False))
    assert next(grade) == verdicts[0]
    if lacks_pod_network:
        with pytest.raises(CourseError, match="this machine cannot judge services"):
            next(grade)
    else:
        assert next(grade) == verdicts[1]
