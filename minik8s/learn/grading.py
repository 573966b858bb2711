"""Judges answers anew: a learner's handed-in files, or an exercise's own solution and mistakes.

Both happen in a scratch course with its own cluster, so they neither read nor change anybody's progress.
"""

import contextlib
import os
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Generator, Iterator
from pathlib import Path

from minik8s.learn import CourseError, Verdict, build
from minik8s.learn.course import NO_POD_NETWORK, Course
from minik8s.learn.exercise import Exercise
from minik8s.util.host import trees

_SCRIPT = "answer.sh"
_SCRIPT_SECONDS = 300
_COMMANDS_SUCCEED = "The answer's commands succeed."
_MANIFESTS = (".yaml", ".yml", ".json")


@contextlib.contextmanager
def scratch(course: Course) -> Iterator[Course]:
    """Yield an empty course with the same exercises, and remove it afterwards. Hold the lock of ``course``."""
    course.remove_scratch()
    try:
        yield course.scratch()
    finally:
        course.remove_scratch()


def copy_answers(folder: Path, course: Course) -> None:
    """Copy each exercise's folder from a learner's folder into a scratch course."""
    for exercise in course.exercises:
        if (folder / exercise.name).is_dir():
            shutil.copytree(folder / exercise.name, course.workspace(exercise), ignore_dangling_symlinks=True)
            for path in (course.workspace(exercise), *course.workspace(exercise).rglob("*")):
                path.chmod(path.stat().st_mode | 0o200)  # a hand-in may be read-only


def grade(course: Course, exercise: Exercise) -> Generator[Verdict]:
    """Judge the files that a scratch course has for an exercise."""
    goal = "An answer is handed in."
    if exercise.is_build:
        files = [build.learner_file(course, part) for part in build.parts(course, exercise)]
        if missing := [str(file.relative_to(course.folder)) for file in files if not file.is_file()]:
            yield Verdict(goal, f"There is no {missing[0]}.")
            return
        course.start(exercise)
        yield from build.check(course, exercise)
    elif script := _answer(course.workspace(exercise)):
        course.start(exercise)
        for verdict in _attempt(course, exercise, script):
            if verdict.seen and course.lacks_pod_network:  # the answer may well be right
                raise CourseError(f"this machine cannot judge {exercise.name}: {NO_POD_NETWORK}")
            yield verdict
    else:
        yield Verdict(goal, f"The folder {exercise.name} has neither manifests nor an {_SCRIPT} with commands.")


def verify(course: Course, exercise: Exercise) -> Generator[Verdict]:
    """Judge an exercise itself, in a scratch course: only its solution may pass."""
    description = exercise.description

    def outcome(script: str) -> Verdict:
        trees.remove(course.workspace(exercise), ignore_errors=True)
        course.start(exercise)
        if exercise.build:
            build.start(course, exercise)
        return [*_attempt(course, exercise, script)][-1]

    if not description.parts:
        yield Verdict("It is unsolved at the start.", "" if outcome("").seen else "The check passes.")
    for number, mistake in enumerate(description.mistakes, 1):
        goal, seen = outcome(mistake.run)
        problem = ""
        if goal == _COMMANDS_SUCCEED:
            problem = f"Its commands fail. {seen}"
        elif mistake.seen not in seen:
            problem = f"The check says: {seen}" if seen else "The check passes."
        yield Verdict(f"Mistake {number} is refused with: {mistake.seen}", problem)
    if exercise.is_build:
        for part in build.parts(course, exercise):
            assert part.build
            build.start(course, part)
            build.learner_file(course, part).write_text(part.build.original(), "utf-8")
        last = [*grade(course, exercise)][-1]
    else:
        last = outcome(description.solution or "")
    yield Verdict("The solution passes.", last.seen and f"{last.goal}\n{last.seen}")


def _answer(workspace: Path) -> str:
    """Return the shell command that gives the answer in an exercise's folder, or "" if it has none."""
    if (workspace / _SCRIPT).is_file():
        return f"bash -e {workspace.name}/{_SCRIPT}"
    if (workspace / "kustomization.yaml").is_file():
        return f"mk8s apply -k {workspace.name}"
    has_manifests = any(file.suffix in _MANIFESTS for file in workspace.glob("*"))
    return f"mk8s apply -f {workspace.name}" if has_manifests else ""


def _attempt(course: Course, exercise: Exercise, script: str) -> Iterator[Verdict]:
    if problem := _run(course, script):
        yield Verdict(_COMMANDS_SUCCEED, problem)
    else:
        yield from build.check(course, exercise) if exercise.is_build else course.judge(exercise)


def _run(course: Course, script: str) -> str:
    """Run commands as in the learner's terminal, and end whatever they leave running. Return why they failed, or ""."""
    command = ["bash", "-ec", f'. "$0"\n{script}', str(course.folder / "activate")]
    with (
        tempfile.TemporaryFile("w+", errors="replace") as output,
        subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, process_group=0) as shell,
    ):
        try:
            code = shell.wait(_SCRIPT_SECONDS)
        except subprocess.TimeoutExpired:
            return f"They did not end within {_SCRIPT_SECONDS} seconds."
        finally:
            with contextlib.suppress(ProcessLookupError, PermissionError):
                os.killpg(shell.pid, signal.SIGKILL)
        output.seek(0)
        return f"They ended with the exit code {code}.\n{output.read()[-2000:]}".strip() if code else ""
