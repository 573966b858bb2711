"""The Build track: what the learner is handed, how it is judged, and the cluster that runs on it."""

import ast
import re
import runpy

import pytest

from minik8s.learn import CourseError, Verdict, build
from minik8s.learn.buildspec import Build
from minik8s.learn.course import Course
from tests.learn.build_answers import ANSWERS, MISTAKES
from tests.learn.skeletons import NAMES, filled_in


@pytest.fixture
def course(tmp_path):
    return Course(tmp_path / "my course")


def last_verdict(course: Course, name: str, text: str | None = None) -> Verdict:
    """Start an exercise, save ``text`` as the learner's file, and run the cases."""
    exercise = course.exercise(name)
    build.start(course, exercise)
    if text is not None:
        build.learner_file(course, exercise).write_text(text)
    return list(build.run_cases(course, exercise))[-1]


@pytest.mark.parametrize("name", NAMES)
def test_task_and_solution_are_derived_from_the_source(course, name):
    spec = course.exercise(name).build
    emptied = ast.parse(spec.emptied())
    bodies = [ast.unparse(function.body[1:]) for function in ast.parse(spec.solution()).body]
    restored = ast.parse(filled_in(course, name, *bodies))
    assert ast.dump(restored) == ast.dump(ast.parse(spec.original())) != ast.dump(emptied)


@pytest.mark.parametrize("name", NAMES)
def test_task_names_only_what_the_source_has(course, name):
    exercise = course.exercise(name)
    called = set(re.findall(r"(\w+)\(", exercise.description.task))
    assert called <= set(re.findall(r"\w+", exercise.build.original()))


@pytest.mark.parametrize(
    ("file", "function", "error"),
    [
        ("etcd_raft/raft/leader.py", "renamed", "has no such function"),
        ("etcd_raft/raft/moved.py", "maybe_commit", "has no such file"),
        ("etcd_raft/raft/progress.py", "quorum", "has no docstring"),
    ],
)
def test_exercise_that_does_not_match_the_source_is_refused(file, function, error):
    with pytest.raises(CourseError, match=error):
        Build(file=file, functions=[function]).emptied()


def test_start_keeps_the_learners_work(course):
    exercise = course.exercise("commit")
    with pytest.raises(CourseError, match="is missing"):
        next(build.check(course, exercise))
    path = build.learner_file(course, exercise)
    assert str(path) in build.start(course, exercise)
    path.write_text("mine")
    build.start(course, exercise)
    assert path.read_text() == "mine"


def test_an_upgrade_carries_the_learners_code_over_and_keeps_the_old_file(course):
    exercise = course.exercise("election")
    old = filled_in(course, "election", "return self._mine(m)  # my comment", "return _Tally.count()")
    old = old.replace("\nclass Raft", "\nfrom math import floor, removed_since\n_HALF = 0.5\n\nclass Raft", 1)
    old = old.replace(
        "    def _on_vote_request", "    def _mine(self, m): return floor(m * _HALF)\n    def _on_vote_request"
    )
    old += "\nclass _Tally:\n    @staticmethod\n    def count(): return 7\n"
    path = build.learner_file(course, exercise)
    course.write(path, old.encode())
    path.with_name("core.py.old-1").write_text("older")
    build.start(course, exercise)
    raft = runpy.run_path(str(path))["Raft"]
    assert raft._on_vote_request(object.__new__(raft), 5) == 2
    assert raft._on_vote_response(None, None) == 7
    assert "# my comment" in path.read_text()

    edited = f"# An edit elsewhere.\n{path.read_text()}"
    path.write_text(edited)
    build.start(course, exercise)
    files = {file.name: file.read_text() for file in path.parent.iterdir()}
    assert files == {"core.py": edited, "core.py.old-1": "older", "core.py.old-2": old}


@pytest.mark.parametrize("name", NAMES)
def test_cases_fail_at_the_start(course, name):
    assert "is not written yet" in last_verdict(course, name).seen


@pytest.mark.parametrize("name", NAMES)
def test_cases_pass_the_solution(course, name):
    assert last_verdict(course, name, course.exercise(name).build.original()).seen == ""


@pytest.mark.parametrize("mistake", MISTAKES)
def test_cases_fail_a_classic_mistake(course, mistake):
    name, right, wrong, seen = MISTAKES[mistake]
    bodies = [body.replace(right, wrong) for body in ANSWERS[name]]
    assert seen in last_verdict(course, name, filled_in(course, name, *bodies)).seen


@pytest.mark.parametrize(
    ("body", "seen"),
    [
        ("return (", r"Python cannot read your file:\n  File .*leader.py\", line \d+"),
        ("print('hi')\nreturn raft.votres", r"(?s)\| hi\n.*leader.py\", line \d+, in maybe_commit.*AttributeError"),
        ("raise SystemExit(0)", r"(?s)raised an exception.*SystemExit"),
        ("import os\nos._exit(0)", r"ended early, with the exit code 0"),
        ("while True:\n    try: input()\n    except BaseException: pass", r"maybe_commit does not return"),
    ],
    ids=["syntax", "exception", "exit", "sudden exit", "endless loop"],
)
def test_broken_code_gets_a_clear_message(course, body, seen):
    assert re.search(seen, last_verdict(course, "commit", filled_in(course, "commit", body)).seen)


def test_simulators_failure_is_replayed_by_its_seed(course, capfd):
    # It passes every scripted case, because their entries are too few to show it.
    [right] = ANSWERS["commit"]
    wrong = right.replace("if 2 * copies", "if index > 9 or 2 * copies")
    *story, what, command = last_verdict(course, "commit", filled_in(course, "commit", wrong)).seen.splitlines()
    case = re.fullmatch(r"To replay it: mk8s learn replay (simulation:\d+)", command)[1]
    exercise = course.exercise("commit")
    assert build.replay(course, exercise, case) == 1
    assert capfd.readouterr().out.endswith("\n".join([*story[1:], what, ""]))
    assert build.replay(course, exercise, "majority") == 0
    assert build.replay(course, exercise, "simulation:x") == 2
    assert "the cases are majority, " in capfd.readouterr().err
