"""The commands of ``mk8s learn``, and what they print. The course itself is :mod:`minik8s.learn`."""

import contextlib
import json
import os
import shlex
import shutil
import signal
import sys
import textwrap
from collections.abc import Callable, Generator, Iterator
from itertools import groupby
from pathlib import Path
from typing import TYPE_CHECKING, Any

import minik8s
from minik8s.cli import flags
from minik8s.cli.command import declare
from minik8s.cli.flaggroups import GlobalOptions
from minik8s.cli.local import apparmor, sudo
from minik8s.cli.util.errors import CliError, UsageError, print_error
from minik8s.cli.util.terminal import escaped
from minik8s.cluster import ClusterError
from minik8s.cluster.progress import Progress
from minik8s.learn import CourseError, Verdict, build, grading, watching
from minik8s.learn.course import Course
from minik8s.learn.exercise import BUILT_IN, TRACKS, Exercise

if TYPE_CHECKING:
    from minik8s.cli.util.session import Session

_BOLD = "1"
_RED = "31"
_GREEN = "32"
#: An item of ``exercises`` in the output of ``check -o json``.
type _Result = dict[str, Any]


@declare(
    "learn",
    GlobalOptions,
    usage="[SUBCOMMAND]",
    examples="""
    mk8s learn start                             # the next exercise
    source ~/mk8s-course/activate                # point this terminal at the course's cluster
    mk8s learn check
    MK8S_COURSE=~/school/k8s mk8s learn          # keep the course in another folder
    """,
)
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


class LearnStartOptions(GlobalOptions):
    provider: str = flags.string("how to run the course's cluster: supervisor or compose (default: as for mk8s up)")


@declare(
    "learn start",
    LearnStartOptions,
    usage="[EXERCISE]",
    examples="""
    mk8s learn start                             # the next one that you have not solved
    mk8s learn start probes
    """,
)
async def start(session: Session, options: LearnStartOptions) -> int:
    """Start an exercise. For the one in progress, resume its cluster and show the task again."""
    with _course(options, max_words=1, provider=options.provider) as course, course.locked():
        exercise = course.exercise(options.words[0]) if options.words else course.next_exercise()
        if exercise is None:
            print(_next_step(course))
            return 0
        is_in_progress = course.is_set_up(exercise)
        if is_in_progress:
            course.write_activate()
            course.hand_out(exercise)
            course.resume()
        _start(course, exercise, afresh=not is_in_progress)
    return 0


@declare("learn reset", GlobalOptions)
async def reset(session: Session, options: GlobalOptions) -> int:
    with _course(options) as course, course.locked():
        exercise = _chosen(course, options.words)
        course.mark_modified()  # a new cluster also undoes what was done on the nodes
        _start(course, exercise, afresh=True)
        if course.workspace(exercise).exists():
            print("\nYour files are as you left them. To get an original back, rename yours and reset again.")
    return 0


class LearnCheckOptions(GlobalOptions):
    all: bool = flags.boolean("judge the files of every exercise")
    from_: str = flags.string("the folder that a learner has handed in (default: the course's folder)")
    output: str = flags.string("json prints the results for a program", short="o")
    watch: bool = flags.boolean(
        "check again when a file is saved or the cluster changes, until the exercise is solved", short="w"
    )


@declare(
    "learn check",
    LearnCheckOptions,
    usage="[EXERCISE...]",
    examples="""
    mk8s learn check --watch
    mk8s learn check pod service                 # as your teacher will
    mk8s learn check --all --from hand-ins/ann -o json
    """,
)
async def check(session: Session, options: LearnCheckOptions) -> int:
    """Judge the current exercise, or the files of some. The exit code is 1 unless all are solved."""
    judges_files = bool(options.words or options.all)
    if options.output not in ("", "json"):
        raise UsageError(f'unknown output format "{options.output}": the only one is json')
    if options.watch and (judges_files or options.output):
        raise UsageError("--watch follows the current exercise: use it without names, --all and -o")
    if (options.words and options.all) or (options.from_ and not judges_files):
        raise UsageError("either name the exercises, or give --all")
    with _course(options, max_words=len(options.words)) as course:
        if options.watch:
            return _watch(course)
        text = sys.stderr if options.output else sys.stdout
        course.progress = Progress(text)
        with contextlib.redirect_stdout(text), course.locked():
            results = _check_files(course, options) if judges_files else [_check_current(course)]
    solved = sum(result["solved"] for result in results)
    if options.output:
        print(json.dumps({"solved": solved, "total": len(results), "exercises": results}, indent=2))
    elif judges_files:
        print(f"These files solve {solved} of {len(results)}.")
    return 0 if solved == len(results) else 1


@declare("learn verify", GlobalOptions, usage="[EXERCISE...]")
async def verify(session: Session, options: GlobalOptions) -> int:
    """Try exercises with their own solutions and mistakes. The exit code is 1 if one does not work as it says."""
    with _course(options, max_words=len(options.words)) as course:
        added = [exercise for exercise in course.exercises if not exercise.folder.is_relative_to(BUILT_IN)]
        exercises = [course.exercise(name) for name in options.words] or added
        if not exercises:
            raise CourseError(f"there are no exercises in {course.folder / 'exercises'}: add one, or name one")
        with course.locked(), grading.scratch(course) as scratch:
            working = sum(result["solved"] for result in _judge_each(scratch, exercises, grading.verify))
    print(f"Exercises that work: {working} of {len(exercises)}.")
    return 0 if working == len(exercises) else 1


@declare(
    "learn replay",
    GlobalOptions,
    usage="CASE",
    examples="""
    mk8s learn replay one-vote                   # a failed check names its case
    mk8s learn replay simulation:7               # the simulator, with the seed 7
    """,
)
async def replay(session: Session, options: GlobalOptions) -> int:
    """Run one case of the current Build exercise. The exit code is 1 if it fails."""
    if not any(options.words):
        raise UsageError("name the case that a failed check has printed")
    with _course(options, max_words=1) as course:
        return build.replay(course, _chosen(course, []), options.words[0])


@declare("learn hint", GlobalOptions, usage="[EXERCISE]")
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


@declare("learn solution", GlobalOptions, usage="[EXERCISE]")
async def solution(session: Session, options: GlobalOptions) -> int:
    with _course(options, max_words=1) as course:
        exercise = _chosen(course, options.words)
        answer = exercise.description.solution
        if exercise.is_build:
            answer = build.solution(course, exercise)
        print(f"{_styled('One solution', _BOLD)}\n\n{answer}\n")
        print(f"{_styled('Why it works', _BOLD)}\n\n{_explanation(exercise)}")
    return 0


@declare("learn stop", GlobalOptions)
async def stop(session: Session, options: GlobalOptions) -> int:
    with _course(options) as course:
        had_cluster = course.home.path.exists()
        if course.home.path.parent.exists():
            with course.locked():
                signal.signal(signal.SIGTERM, signal.SIG_IGN)  # or the host would be left half cleaned up
                course.remove_cluster()
                course.remove_scratch()
                for other in course.stop_other_clusters():
                    print(f"Your cluster {other.name} is stopped. Its data stay in {_abbreviated(other.path)}.")
        if not had_cluster:
            print("The course has no cluster at the moment.")
            return 0
        print(f"The course's cluster is gone. Your files and your progress stay in {_abbreviated(course.folder)}.")
        if course.is_activated:
            print("This terminal still points at the course. To leave it: deactivate_course")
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
        apparmor.offer_profile(error)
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


def _check_current(course: Course) -> _Result:
    exercise = _chosen(course, [])
    result = _report(exercise, _verdicts(course, exercise))
    if result["solved"]:
        with course.recording() as record:
            record.solved = list(dict.fromkeys([*record.solved, exercise.name]))
        print(f"\n{_styled('Solved!', _GREEN)}\n\n{_explanation(exercise)}\n\n{_next_step(course)}")
    else:
        print(f"\nNot yet. For a hint: {_program(course)} learn hint")
        if not exercise.is_build:
            _remind_to_activate(course)
    return result


def _watch(course: Course) -> int:
    while True:
        with course.locked():
            exercise = _chosen(course, [])
            files = watching.file_times(course, exercise)
            try:
                if _check_current(course)["solved"]:
                    return 0
            except CourseError:
                if watching.file_times(course, exercise) == files:  # or else a save has disturbed the check
                    raise
            activity = watching.cluster_activity(course, exercise)  # only now, since a check writes objects too
        print("\nWaiting for your next change. To stop, press Ctrl-C.\n", flush=True)
        watching.await_change(course, exercise, files, activity)


def _check_files(course: Course, options: LearnCheckOptions) -> list[_Result]:
    exercises = [course.exercise(name) for name in dict.fromkeys(options.words)] or course.exercises
    folder = Path(options.from_).expanduser() if options.from_ else course.folder
    if not folder.is_dir():
        raise CourseError(f"--from {folder}: there is no such folder")
    with grading.scratch(course) as scratch:
        grading.copy_answers(folder, scratch)
        return list(_judge_each(scratch, exercises, grading.grade))


def _judge_each(
    course: Course, exercises: list[Exercise], judge: Callable[[Course, Exercise], Generator[Verdict]]
) -> Iterator[_Result]:
    """Print and yield each exercise's result. One that cannot be judged has an ``error``, and the others go on."""
    for exercise in exercises:
        print(_styled(exercise.name, _BOLD), flush=True)
        try:
            yield _report(exercise, judge(course, exercise))
        except (CourseError, ClusterError) as error:
            print_error(f"error: {error}")
            yield {"name": exercise.name, "solved": False, "goals": [], "error": str(error)}
        print()


def _report(exercise: Exercise, verdicts: Generator[Verdict]) -> _Result:
    """Print the verdicts as they come, and return them as a result."""
    goals = []
    with contextlib.closing(verdicts):
        for goal, seen in verdicts:
            _show_waiting("")
            print(_styled("✗", _RED) if seen else _styled("✓", _GREEN), goal, flush=True)
            if seen:
                print(textwrap.indent(escaped(seen), "  "))
            goals.append({"goal": goal, "met": not seen, "seen": seen})
    return {"name": exercise.name, "solved": all(goal["met"] for goal in goals), "goals": goals, "error": ""}


def _verdicts(course: Course, exercise: Exercise) -> Generator[Verdict]:
    if exercise.is_build:
        yield from build.check(course, exercise)
        return
    if not course.is_set_up(exercise):
        raise CourseError(f"the course has no cluster; to set it up: {_program(course)} learn start {exercise.name}")
    course.resume()
    yield from course.judge(exercise, _show_waiting)


def _explanation(exercise: Exercise) -> str:
    """Return the explanation and where to read on. A module of ours is shown by its path in this installation."""
    places = ""
    for place in exercise.description.reading:
        files = [Path(folder, place) for folder in minik8s.__path__ if "://" not in place]
        places += f"\n    {next((_abbreviated(file) for file in files if os.path.exists(file)), place)}"
    return exercise.description.explanation + (f"\n\nRead on:\n{places}" if places else "")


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
