"""Exercises in which the learner writes functions of minik8s, in a copy of their file.

A check has two parts. :mod:`.judge` runs the exercise's ``cases.py`` on that file, in a process of its own. Then the
course's cluster starts from a copy of the whole package with that file and the learner's other answers in it, and is
judged by the exercise's ``setup.yaml`` and ``check.py`` as in any other track.
"""

import hashlib
import importlib.metadata
import itertools
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Generator, Iterator, Mapping
from pathlib import Path

import minik8s
from minik8s.cluster import ClusterError
from minik8s.cluster.processes import control
from minik8s.kubeclient.config.environment import isolated
from minik8s.learn import CourseError, Verdict, calls, carryover
from minik8s.learn.buildspec import Build
from minik8s.learn.course import Course
from minik8s.learn.exercise import Exercise
from minik8s.util.host import programs, trees

_START_CLUSTER = "from minik8s.learn.build import _start_cluster; _start_cluster()"
_ERROR_LINES = 15
#: Begins the last line of a handed-out file, which has the digest of what was handed out.
_STAMP = "# Keep this line. It tells mk8s learn which version this file is from: "


def learner_file(course: Course, exercise: Exercise) -> Path:
    return course.workspace(exercise) / Path(_build(exercise).file).name


def parts(course: Course, exercise: Exercise) -> list[Exercise]:
    """Return the Build exercises whose files must pass for this one: itself, or those that it puts together."""
    return [*map(course.exercise, exercise.description.parts), *([exercise] if exercise.build else [])]


def start(course: Course, exercise: Exercise) -> str:
    """Hand out the file with its functions emptied, unless the learner has it. Return the text that says where."""
    build = _build(exercise)
    path = learner_file(course, exercise)
    if not os.path.lexists(path):
        course.write(path, (build.emptied() + _stamp(build)).encode())
    _update(course, exercise)
    return (
        f'Edit {path}, where it says "your code goes here".\n'
        f"It is your own copy of minik8s's {build.file}. What you print in it\n"
        "appears in the story of a failed check."
    )


def solution(course: Course, exercise: Exercise) -> str:
    return "\n\n\n".join(_build(part).solution() for part in parts(course, exercise))


def check(course: Course, exercise: Exercise) -> Iterator[Verdict]:
    """Judge the learner's file by the cases. Then run the course's cluster on all their answers, and leave it up."""
    files = {}
    for part in map(course.exercise, exercise.description.parts):
        files[part.name] = _passing_code(course, part)
        seen = "" if files[part.name] else f"It does not yet. To work on it: mk8s learn start {part.name}"
        yield Verdict(f"Your answer to {part.name} passes its cases.", seen)
        if seen:
            return
    if exercise.build:
        files[exercise.name] = _update(course, exercise)
        if not (yield from run_cases(course, exercise)):
            return
        _record_pass(course, exercise, files[exercise.name])
    if not course.runs_natively:
        reason = "no cluster is run on your code: that needs Linux, with root or user namespaces"
        if not exercise.build:
            raise CourseError(reason)
        course.progress.note(reason)
        return
    files = _other_answers(course, exercise) | files
    problem = start_cluster(course, files)
    yield Verdict(f"A cluster starts on your code: {', '.join(files)}.", problem)
    if not problem:
        yield from judge_cluster(course, exercise)


def _other_answers(course: Course, exercise: Exercise) -> dict[str, bytes]:
    """Return the learner's files for other modules that pass their cases, by exercise."""
    modules = {_build(part).file for part in parts(course, exercise)}
    answers = {}
    for other in course.exercises:
        if any(course.workspace(other).glob("*.py")) and other.build and other.build.file not in modules:
            if code := _passing_code(course, other):
                answers[other.name] = code
                modules.add(other.build.file)
            else:
                course.progress.note(f"your {other.name} does not pass yet, so the cluster gets the original")
    return answers


def _passing_code(course: Course, exercise: Exercise) -> bytes:
    """Return the learner's file if it passes its cases, or has passed them as it is now. Otherwise return b""."""
    if not learner_file(course, exercise).is_file():
        return b""
    code = _update(course, exercise)
    if course.record().passed.get(exercise.name) != _pass_digest(code):
        course.progress.note(f"checking your {exercise.name}")
        last = [*run_cases(course, exercise)][-1]
        has_failed = bool(last.seen)
        if has_failed:
            return b""
        _record_pass(course, exercise, code)
    return code


def _record_pass(course: Course, exercise: Exercise, code: bytes) -> None:
    if _existing_file(course, exercise).read_bytes() != code:
        raise CourseError("your file has changed during the check: check it again")
    with course.recording() as record:
        record.passed[exercise.name] = _pass_digest(code)


def _update(course: Course, exercise: Exercise) -> bytes:
    """Return the learner's file. If it is from another version, first keep a copy and move it to this version."""
    build = _build(exercise)
    path = _existing_file(course, exercise)
    code = path.read_bytes()
    if _stamp(build).strip().encode() in code:
        return code
    try:
        old = re.sub(rf"\n*{re.escape(_STAMP)}\w*", "", path.read_text("utf-8-sig"))
        new = carryover.carry_over(old, build.emptied(), build.functions)
    except (SyntaxError, ValueError, LookupError) as error:
        course.progress.note(f"{path} may be from another version of minik8s, and cannot be updated yet: {error}")
        return code
    if new != old:
        copies = (path.with_name(f"{path.name}.old-{number}") for number in itertools.count(1))
        copy = next(copy for copy in copies if not os.path.lexists(copy))
        course.write(copy, code)
        course.progress.note(f"minik8s has changed: your functions were moved into its new {path.name}")
        course.progress.note(f"your old file, with any other edits, is kept as {copy}")
    course.write(path.resolve(), (new + _stamp(build)).encode())
    return path.read_bytes()


def _stamp(build: Build) -> str:
    return f"\n\n{_STAMP}{_digest(build.emptied().encode())}\n"


def _pass_digest(code: bytes) -> str:
    """A pass holds for one version only: in another, something that the code imports may have moved."""
    return _digest(importlib.metadata.version("minik8s").encode() + code)


def _digest(code: bytes) -> str:
    return hashlib.sha256(code).hexdigest()[:16]


def run_cases(course: Course, exercise: Exercise) -> Generator[Verdict, None, bool]:
    """Yield a verdict for each case up to the first that fails, and return whether all have passed."""
    command = _judge_command(course, exercise)
    environment = _judge_environment() | {"PYTHONBREAKPOINT": "0"}
    with (
        tempfile.TemporaryFile() as errors,
        subprocess.Popen(
            command, env=environment, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=errors
        ) as judge,
    ):
        try:
            for line in judge.stdout or ():
                if (reported := json.loads(line)) is None:
                    return True
                verdict = Verdict(*reported)
                yield verdict
                if verdict.seen:
                    return False
            code = judge.wait()
        finally:
            judge.kill()
        errors.seek(0)
        seen = f"Its process ended early, with the exit code {code}.\n{_last_lines(errors.read())}"
        yield Verdict("The check runs to its end.", seen.strip())
        return False


def replay(course: Course, exercise: Exercise, case: str) -> int:
    """Run one case, such as ``simulation:7``, in this terminal. Return 0 if it passes."""
    _update(course, exercise)
    with subprocess.Popen([*_judge_command(course, exercise), case], env=_judge_environment()) as judge:
        try:
            return judge.wait()
        finally:
            judge.kill()


def start_cluster(course: Course, files: Mapping[str, bytes]) -> str:
    """Replace the course's cluster by one with the learner's ``files``, by exercise. Return why it failed, or ""."""
    course.progress.note("starting a cluster on your code")
    course.remove_cluster()
    course.mark_modified()
    source = course.home.path.parent / ".source"
    _copy_package(source / "minik8s")
    # This copy's modules end with hooks, by which the check sees that the learner's functions were really called.
    for name, code in files.items():
        build = _build(course.exercise(name))
        logging = f"\n\nimport {calls.__name__} as _calls\n_calls.log_first_calls(__name__, {build.functions})\n"
        (source / "minik8s" / build.file).write_bytes(code + logging.encode())
    with (source / "minik8s/etcd_raft/server/timeline.py").open("a") as timeline:
        timeline.write(f"\n\nimport {calls.__name__} as _calls\ntimed = _calls.marking_commits(timed)\n")
    # The supervisor, and so every component, runs the package that starts it.
    paths = filter(None, [str(source), os.environ.get("PYTHONPATH")])
    environment = isolated(course.environment) | {"PYTHONPATH": os.pathsep.join(paths)}
    try:
        command = [sys.executable, "-P", "-c", _START_CLUSTER]
        up = programs.run(command, env=environment, timeout=None)
    except KeyboardInterrupt:
        course.remove_cluster()
        raise
    return f"It did not start.\n{_last_lines(up.stderr)}" if up.code else ""


def judge_cluster(course: Course, exercise: Exercise) -> Iterator[Verdict]:
    """Judge the running cluster by the exercise's ``check.py``, and by whether it has called the learner's code."""
    with course.lab() as lab:
        lab.set_up(exercise)
        for verdict in lab.judge(exercise):
            yield verdict
            if verdict.seen:
                return
    logs = {path.stem: path.read_bytes() for path in sorted(course.home.logs.glob("*.log"))}
    for part in parts(course, exercise):
        lines = [calls.log_line(function).encode() for function in _build(part).functions]
        callers = ", ".join(component for component, log in logs.items() if any(line in log for line in lines))
        goal = f"Your {'code' if part is exercise else part.name} has run in {callers or 'the cluster'}."
        yield Verdict(goal, "" if callers else "No log shows a call of it.")
        if not callers:
            return


def _start_cluster() -> None:
    """Run in the copy of the package."""
    course = Course()
    try:
        course.start_cluster(course.progress)
        with course.lab() as lab:
            lab.build_web(1)
    except ClusterError as error:
        sys.exit(str(error))


def _copy_package(target: Path) -> None:
    """Copy minik8s, laid out as in a wheel. The bytecode comes along, which saves the components seconds."""
    trees.remove(target, ignore_errors=True)
    package = Path(minik8s.__path__[0])
    folders = [package.parent / name for name in minik8s.TOP_LEVEL if not (package / name).is_dir()]
    for folder in (package, *folders):
        # Another process may be writing bytecode, to a temporary name.
        ignore = shutil.ignore_patterns("*.pyc.*")
        shutil.copytree(folder, target if folder == package else target / folder.name, ignore=ignore)
    for path in (target, *target.rglob("*")):
        path.chmod(path.stat().st_mode | 0o200)  # the installation may be read-only


def _build(exercise: Exercise) -> Build:
    if exercise.build is None:
        raise CourseError(f"{exercise.name} has no file of the Build track")
    return exercise.build


def _existing_file(course: Course, exercise: Exercise) -> Path:
    path = learner_file(course, exercise)
    if not path.is_file():
        raise CourseError(f"{path} is missing; to get a new one: mk8s learn start {exercise.name}")
    return path


def _judge_command(course: Course, exercise: Exercise) -> list[str]:
    build = _build(exercise)
    cases = exercise.folder / "cases.py"
    arguments = [str(cases), build.module, str(_existing_file(course, exercise)), ",".join(build.functions)]
    return [sys.executable, "-P", "-m", "minik8s.learn.judge", *arguments]


def _judge_environment() -> dict[str, str]:
    """A seed decides a whole run only if the order of sets is fixed too."""
    return control.environment() | {"PYTHONHASHSEED": "0"}


def _last_lines(output: bytes) -> str:
    return "\n".join(output.decode(errors="replace").splitlines()[-_ERROR_LINES:])
