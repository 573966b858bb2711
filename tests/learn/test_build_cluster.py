"""The course's cluster runs on the answers to the Build exercises."""

import json
import os
import subprocess
import sys

import pytest

from minik8s.learn import build
from minik8s.learn.course import Course
from tests.learn.build_answers import ANSWERS
from tests.learn.skeletons import NAMES, filled_in
from tests.waiting import eventually, stretched

pytestmark = [pytest.mark.cluster, pytest.mark.root, pytest.mark.binary("kubectl")]

CALLERS = {
    "election": "etcd-",
    "commit": "etcd-",
    "replicaset-controller": "controllers",
    "scheduler": "scheduler",
    "pod-actions": "kubelet-node-",
    "service-rules": "proxy-node-",
}


@pytest.fixture
def course(tmp_path):
    course = Course(tmp_path / "course")
    yield course
    course.remove_cluster()


def run(course: Course, *command: str, code: int = 0) -> str:
    environment = os.environ | course.environment
    process = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=stretched(600))
    assert process.returncode == code, process.stdout + process.stderr
    return process.stdout


def test_the_answers_add_up_to_a_cluster_of_ones_own(course):
    learn = (sys.executable, "-P", "-m", "minik8s", "learn")
    exercise = course.exercise("scheduler")
    original = exercise.build.original()
    assert "your code goes here" in run(course, *learn, "start", "scheduler")
    assert "mk8s learn replay filtering" in run(course, *learn, "check", code=1)
    assert "is not written yet" in run(course, *learn, "replay", "filtering", code=1)
    assert not course.home.exists()

    answer = filled_in(course, "scheduler", *ANSWERS["scheduler"]).replace("Insufficient {r}", "Out of {r}, alas")
    build.learner_file(course, exercise).write_text(answer)
    finale = course.exercise("your-kubernetes")
    assert "mk8s learn start election" in [*build.check(course, finale)][-1].seen
    others = [course.exercise(name) for name in NAMES if name != "scheduler"]
    for other in others:  # right answers that differ from the originals
        course.write(build.learner_file(course, other), filled_in(course, other.name, *ANSWERS[other.name]).encode())
    output = run(course, *learn, "check")
    assert "does not pass yet" not in output
    assert "Your code has run in scheduler." in output
    assert "Out of cpu, alas" in run(course, "kubectl", "get", "pod", "giant", "--output=yaml")
    assert course.record().solved == ["scheduler"]
    assert not course.record().is_reusable
    assert exercise.build.original() == original

    for other in reversed(others):  # those that crash the store come last
        verdicts = list(build.judge_cluster(course, other))
        assert [verdict for verdict in verdicts if verdict.seen] == []
        assert f"has run in {CALLERS[other.name]}" in verdicts[-1].goal
        if other.name == "pod-actions":
            with course.lab() as lab:  # only this answer has that message
                lab.wait_until(lambda: "It has to go" in lab.kubectl("get", "events"), stretched(60))

    run(course, *learn, "start", finale.name)
    output = run(course, *learn, "check")
    assert [name for name in NAMES if f"Your {name} has run in {CALLERS[name]}" not in output] == []
    mk8s = learn[:-1]
    run(course, *mk8s, "trace", "on")  # so that a late step still joins the trace
    run(course, *mk8s, "trace", "--timeout=0", "-f", str(course.workspace(finale) / "hello.yaml"))

    def marks_each_file():
        spans = json.loads(run(course, *mk8s, "trace", "show", "-o", "json"))["spans"]
        files = {course.exercise(name).build.file for name in NAMES}
        return {span["source"] for span in spans if span["name"] == "YOUR CODE"} == files

    eventually(marks_each_file, "the trace marks each of the learner's six parts")
