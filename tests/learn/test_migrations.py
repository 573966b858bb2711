"""A learner's folder of 0.7.0 still works.

``folders-0.7.0.tar.xz`` has two that its code made: ``started`` has the six files as they were handed out, and
``solved`` has that release's own solutions, with the record that they passed.
"""

import ast
import runpy
import tarfile
from pathlib import Path

import pytest

from minik8s.learn import CourseError, build
from minik8s.learn.course import Course
from tests.learn.skeletons import NAMES

STUB = "raise NotImplementedError  # your code goes here"


@pytest.fixture
def folders(tmp_path):
    with tarfile.open(Path(__file__).with_name("folders-0.7.0.tar.xz")) as archive:
        for member in filter(tarfile.TarInfo.isfile, archive):
            (tmp_path / member.name).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / member.name).write_bytes(archive.extractfile(member).read())
    return tmp_path


def edit(course, name, old, new):
    path = build.learner_file(course, course.exercise(name))
    assert old in path.read_text()
    path.write_text(path.read_text().replace(old, new, 1))
    return path


def last_seen(course, name):
    build.start(course, course.exercise(name))
    return list(build.run_cases(course, course.exercise(name)))[-1].seen


@pytest.mark.parametrize("name", NAMES)
def test_every_import_of_an_updated_answer_resolves(folders, name):
    course = Course(folders / "solved")
    assert name in course.record().solved
    build.start(course, course.exercise(name))
    text = build.learner_file(course, course.exercise(name)).read_text()
    assert STUB not in text
    for node in ast.parse(text).body:
        if isinstance(node, ast.Import | ast.ImportFrom):
            exec(ast.unparse(node), {})


@pytest.mark.parametrize("name", NAMES)
def test_cases_pass_a_solved_exercise(folders, name):
    assert last_seen(Course(folders / "solved"), name) == ""


def test_a_half_solved_exercise_keeps_its_half(folders):
    course = Course(folders / "started")
    path = edit(course, "scheduler", STUB, "return []  # so far")
    before = path.read_text()
    build.start(course, course.exercise("scheduler"))
    assert (path.read_text().count("return []  # so far"), path.read_text().count(STUB)) == (1, 1)
    assert path.with_name(f"{path.name}.old-1").read_text() == before
    assert "NodeResourcesFit" in runpy.run_path(str(path))


def test_an_answer_keeps_a_name_that_its_file_imported_and_that_is_gone(folders):
    course = Course(folders / "started")
    path = edit(course, "replicaset-controller", STUB, "return key_of")
    build.start(course, course.exercise("replicaset-controller"))
    assert runpy.run_path(str(path))["key_of"]({"metadata": {"namespace": "a", "name": "b"}}) == "a/b"


@pytest.mark.parametrize("is_in_function", [False, True])
def test_a_learners_own_import_that_has_moved_is_named_with_its_new_place(folders, is_in_function):
    course = Course(folders / "started")
    moved = "from minik8s.componentbase.backoff import Backoff"
    edit(course, "commit", STUB, f"{moved}; Backoff" if is_in_function else "Backoff")
    if not is_in_function:
        edit(course, "commit", "\nfrom minik8s", f"\n{moved}\nfrom minik8s")
    assert "Write instead: from minik8s.util.backoff import Backoff" in last_seen(course, "commit")


def test_an_answer_that_passed_on_the_old_version_is_judged_again_before_a_cluster_runs_on_it(folders, monkeypatch):
    course = Course(folders / "solved")
    exercise = course.exercise("commit")
    code = build.learner_file(course, exercise).read_bytes()
    assert course.record().passed["commit"] == build._digest(code)
    monkeypatch.setattr(build, "_update", lambda *_: code)
    monkeypatch.setattr(build, "run_cases", lambda *_: [build.Verdict("Python can import your file.", "no")])
    assert build._passing_code(course, exercise) == b""


def own_exercise(folder, check):
    """Add the manual's exercise, with these lines at the top of its check."""
    path = folder / "exercises/homework/01-more-pods/check.py"
    path.parent.mkdir(parents=True)
    path.write_text(
        f'{check}\ndef check_three(lab):\n    """Three pods answer."""\n    lab.ready_pods("deployment/web")\n'
    )
    return Course(folder).exercise("more-pods")


def test_a_check_as_the_manual_and_the_course_show_it_loads(tmp_path):
    imports = "from minik8s.apimachinery import meta\nfrom minik8s.learn.lab import IMAGE, Lab, Unmet"
    assert [goal for goal, _ in own_exercise(tmp_path, imports).goals()] == ["Three pods answer."]


@pytest.mark.parametrize(
    ("old", "advice"),
    [
        ("from minik8s.apimachinery import meta, nodeaffinity", "instead: from minik8s.api import nodeaffinity"),
        ("from minik8s.controllers.pods import is_active", "instead: from minik8s.api.pod import is_active"),
        ("from minik8s.learn._raftcases import member", "instead: from minik8s.learn.raftcases import member"),
        ("import minik8s.learn._raftcases", "instead: from minik8s.learn import raftcases as _raftcases"),
        ("from minik8s.kubeclient.informer import key_of", "instead: from minik8s.apimachinery.meta import key as"),
        ("from minik8s.compat import never_there", "has no minik8s.compat.never_there. Do without it."),
    ],
)
def test_a_check_with_an_import_that_has_moved_is_told_what_to_write(tmp_path, old, advice):
    with pytest.raises(CourseError) as refusal:
        own_exercise(tmp_path, old).goals()
    [line] = str(refusal.value).splitlines()[1:]
    assert advice in line
