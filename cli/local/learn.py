"""The commands of ``mk8s learn``, and what they print. The course itself is :mod:`minik8s.learn`."""

from __future__ import annotations

import contextlib
import shlex
import shutil
import signal
import sys
import textwrap
from collections.abc import Generator, Iterator
from itertools import groupby
from pathlib import Path
from typing import TYPE_CHECKING

from minik8s.cli.local import _apparmor, sudo
from minik8s.cli.printers.terminal import escaped
from minik8s.cli.util.errors import CliError, UsageError, print_error
from minik8s.cluster import ClusterError
from minik8s.learn import CourseError, Verdict, build
from minik8s.learn.course import Course
from minik8s.learn.exercise import TRACKS, Exercise

if TYPE_CHECKING:
    from minik8s.cli.options.commands import LearnStartOptions
    from minik8s.cli.options.shared import GlobalOptions
    from minik8s.cli.util.session import Session

_BOLD = "1"
_RED = "31"
_GREEN = "32"


async def overview(session: Session, options: GlobalOptions) -> int:
    """List the exercises. The exit code is 1 if one is invalid."""
    if options.words not in ([], ["list"], ["ls"]):
        raise UsageError(f'unknown command "{options.words[0]}"')
    errors = []
    with _course(options, max_words=1) as course:
        record = course.record()
        width = max(len(exercise.name) for exercise in course.exercises)
        for track, exercises in groupby(course.exercises, lambda exercise: exercise.track):
            print(_styled(track.capitalize(), _BOLD) + (f": {TRACKS[track]}" if track in TRACKS else ""))
            for exercise in exercises:
                try:
                    needs = " and ".join(exercise.description.needs).replace("linux", "Linux")
                    title = exercise.description.title + (f" (needs {needs})" if needs else "")
                except CourseError as error:
                    errors.append(error)
                    title = "(invalid)"
                cursor = ">" if exercise.name == record.current else " "
                mark = _styled("✓", _GREEN) if exercise.name in record.solved else " "
                print(f"{cursor} {mark} {exercise.name:<{width}}  {title}")
            print()
        solved = sum(exercise.name in record.solved for exercise in course.exercises)
        print(f"You have solved {solved} of {len(course.exercises)}. {_next_step(course)}")
    for problem in errors:
        print_error(f"error: {problem}")
    return 1 if errors else 0


async def start(session: Session, options: LearnStartOptions) -> int:
    """Start an exercise. For the one in progress, only show the task again."""
    with _course(options, max_words=1, provider=options.provider) as course, course.locked():
        exercise = course.exercise(options.words[0]) if options.words else course.next_exercise()
        if exercise is None:
            print(_next_step(course))
            return 0
        is_in_progress = exercise.name == course.record().current and not exercise.build and course.is_running
        _start(course, exercise, afresh=not is_in_progress)
    return 0


async def reset(session: Session, options: GlobalOptions) -> int:
    with _course(options) as course, course.locked():
        exercise = _chosen(course, options.words)
        _start(course, exercise, afresh=True)
        if course.workspace(exercise).exists():
            print("\nYour files are as you left them. To get an original back, delete yours and reset again.")
    return 0


async def check(session: Session, options: GlobalOptions) -> int:
    """Judge the current exercise. The exit code is 1 unless it is solved."""
    with _course(options) as course, course.locked():
        exercise = _chosen(course, options.words)
        with contextlib.closing(_verdicts(course, exercise)) as verdicts:
            for goal, seen in verdicts:
                _show_waiting("")
                print(_styled("✗", _RED) if seen else _styled("✓", _GREEN), goal, flush=True)
                if seen:
                    print(textwrap.indent(escaped(seen), "  "))
                    print(f"\nNot yet. For a hint: {_program(course)} learn hint")
                    if not exercise.build:
                        _remind_to_activate(course)
                    return 1
        with course.recording() as record:
            record.solved = list(dict.fromkeys([*record.solved, exercise.name]))
        print(f"\n{_styled('Solved!', _GREEN)}\n\n{exercise.description.explanation}\n\n{_next_step(course)}")
    return 0


async def replay(session: Session, options: GlobalOptions) -> int:
    """Run one case of the current Build exercise. The exit code is 1 if it fails."""
    if not any(options.words):
        raise UsageError("name the case that a failed check has printed")
    with _course(options, max_words=1) as course:
        return build.replay(course, _chosen(course, []), options.words[0])


async def hint(session: Session, options: GlobalOptions) -> int:
    """Print the hints that were given before, and one more."""
    with _course(options, max_words=1) as course:
        exercise = _chosen(course, options.words)
        hints = exercise.description.hints
        with course.recording() as record:
            given = min(record.hints.get(exercise.name, 0) + 1, len(hints))
            record.hints[exercise.name] = given
        for number, text in enumerate(hints[:given], 1):
            print(f"{_styled(f'Hint {number} of {len(hints)}', _BOLD)}\n{text}\n")
        command = " ".join([_program(course), "learn", "hint" if given < len(hints) else "solution", *options.words])
        print(f"For another: {command}" if given < len(hints) else f"There are no more hints. To give up: {command}")
    return 0


async def solution(session: Session, options: GlobalOptions) -> int:
    with _course(options, max_words=1) as course:
        exercise = _chosen(course, options.words)
        answer = exercise.description.solution
        if exercise.build:
            answer = build.solution(course, exercise)
        print(f"{_styled('One solution', _BOLD)}\n\n{answer}\n")
        print(f"{_styled('Why it works', _BOLD)}\n\n{exercise.description.explanation}")
    return 0


async def stop(session: Session, options: GlobalOptions) -> int:
    with _course(options) as course:
        if not course.home.path.exists():
            print("The course has no cluster at the moment.")
            return 0
        with course.locked():
            signal.signal(signal.SIGTERM, signal.SIG_IGN)  # or the host would be left half cleaned up
            course.remove_cluster()
        print(f"The course's cluster is gone. Your files and your progress stay in {_abbreviated(course.folder)}.")
        if course.is_activated:
            print("This terminal still points at the course. Open another for your own clusters.")
    return 0


@contextlib.contextmanager
def _course(options: GlobalOptions, *, max_words: int = 0, provider: str = "") -> Iterator[Course]:
    """Yield the course, and turn its errors into the command's. In the block, SIGTERM acts like Ctrl-C."""
    if len(options.words) > max_words:
        raise UsageError(f"unexpected argument {options.words[max_words]!r}")
    if other_cluster := {"context", "kubeconfig", "cluster-name", "server"} & set(options.given):
        raise UsageError(f"--{min(other_cluster)} has no place here: the course only uses its own cluster")
    if provider not in ("", "supervisor", "compose"):
        raise UsageError(f"--provider {provider}: use supervisor or compose")
    handler = signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        yield Course(provider=provider)
    except (CourseError, ClusterError) as error:
        _apparmor.offer_profile(error)
        raise CliError(str(error)) from None
    finally:
        signal.signal(signal.SIGTERM, handler)


def _chosen(course: Course, words: list[str]) -> Exercise:
    """Return the exercise that the command names, or else the current one."""
    name = words[0] if words else course.record().current
    if not name:
        raise CourseError(f"no exercise has been started; to begin: {_program(course)} learn start")
    return course.exercise(name)


def _start(course: Course, exercise: Exercise, *, afresh: bool) -> None:
    if afresh:
        course.start(exercise)
    text = exercise.description.task
    if exercise.build:
        text += f"\n\n{build.start(course, exercise).strip()}"
    if afresh:
        course.progress.done(f"{exercise.name} is set up\n")
    print(f"{_styled(f'{exercise.name}: {exercise.description.title}', _BOLD)}\n\n{text}")
    _remind_to_activate(course)
    print("\nWhen you are done: mk8s learn check     If you are stuck: mk8s learn hint")


def _verdicts(course: Course, exercise: Exercise) -> Generator[Verdict]:
    if exercise.build:
        yield from build.check(course, exercise)
        return
    if not course.is_running:
        raise CourseError(f"the course's cluster is not running; to set it up again: {_program(course)} learn reset")
    with course.lab() as lab:
        lab.patience = exercise.description.patience
        lab.on_wait = _show_waiting
        yield from lab.judge(exercise)


def _show_waiting(seen: str) -> None:
    """Replace the terminal's last line with what the check is waiting on, or clear it."""
    if sys.stdout.isatty():
        line = f"… {' '.join(escaped(seen).split())}" if seen else ""
        print(f"\r\033[K{line[: shutil.get_terminal_size().columns - 1]}", end="", flush=True)


def _remind_to_activate(course: Course) -> None:
    if not course.is_activated:
        print("\nThis terminal does not point at the course's cluster yet. First run:\n")
        print(_styled(f"    source {_abbreviated(course.folder / 'activate')}", _BOLD))


def _next_step(course: Course) -> str:
    exercise = course.next_exercise()
    if exercise is None:
        return f"That was the whole course. Well done! To remove its cluster: {_program(course)} learn stop"
    return f"To go on with {exercise.name}: {_program(course)} learn start"


def _program(course: Course) -> str:
    """Return the command by which the learner's shell runs mk8s."""
    return "mk8s" if course.is_activated else sudo.command()


def _abbreviated(path: Path) -> str:
    """Return a path as one types it in a shell, with ``~`` for the home directory."""
    if path.is_relative_to(Path.home()):
        return f"~/{shlex.quote(str(path.relative_to(Path.home())))}"
    return shlex.quote(str(path))


def _styled(text: str, style: str) -> str:
    return f"\033[{style}m{text}\033[0m" if sys.stdout.isatty() else text
