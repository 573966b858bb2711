"""The process that runs a Build exercise's cases, with the learner's file in place of one of our modules.

``python -m minik8s.learn.judge CHECK MODULE FILE FUNCTIONS [CASE]`` prints a JSON line ``[goal, seen]`` for each case
up to the first failure, and then ``null``. With CASE it replays that one in the terminal, where a debugger works.
"""

import json
import os
import runpy
import signal
import sys
import traceback
from collections.abc import Callable, Iterator
from importlib.machinery import ModuleSpec, SourceFileLoader
from importlib.util import spec_from_file_location
from pathlib import Path
from types import CodeType, FrameType
from typing import NoReturn, override

from minik8s.learn import migrations
from minik8s.learn.story import Case, Failure, Story

#: The watchdog counts CPU time, so that a busy machine fails no right answer.
_SAMPLE_SECONDS = 0.1
_CALL_SAMPLES = 20
_RUN_SAMPLES = 900
#: Real seconds, for code that sleeps.
_RUN_SECONDS = 600
_FRAMES = 4
_EXIT_FAILED = 1
_EXIT_BAD_INPUT = 2


class _LearnerModule(SourceFileLoader):
    """Finds and loads the learner's file. It caches no bytecode, which two saves in one second would leave stale."""

    def find_spec(self, name: str, *_: object) -> ModuleSpec | None:
        return spec_from_file_location(name, self.path, loader=self) if name == self.name else None

    @override
    def get_code(self, fullname: str) -> CodeType:
        return compile(self.get_data(self.path), self.path, "exec", dont_inherit=True)


class _Judge:
    """Runs cases, and describes whatever ends one. ``functions`` are the qualified names that the learner writes."""

    def __init__(self, file: str, functions: list[str], *, live: bool) -> None:
        self._file = file
        self._functions = functions
        self._live = live
        self._verdicts = os.fdopen(os.dup(1), "w", buffering=1)
        self._goal = ""
        self._replay = ""
        self._story = Story()
        self._call: FrameType | None = None
        self._call_samples = 0
        self._run_samples = 0
        signal.signal(signal.SIGPROF, self._sample)
        signal.signal(signal.SIGALRM, lambda _, frame: self._interrupt("This case does not end.", frame))
        if not live:
            os.dup2(2, 1)  # only verdicts go to the parent's pipe

    def run(self, goal: str, replay: str, seed: int, play: Callable[[Story], object]) -> None:
        """Call ``play``. If it fails, report that and end the process. ``replay`` names the case."""
        self._goal = goal
        self._replay = replay
        self._story = Story(seed, live=self._live)
        self._run_samples = 0
        if not self._live:
            sys.stdout = self._story
            sys.stderr = self._story
            signal.alarm(_RUN_SECONDS)
            signal.setitimer(signal.ITIMER_PROF, _SAMPLE_SECONDS, _SAMPLE_SECONDS)
        try:
            play(self._story)
        except Failure as failure:
            self._fail(str(failure))
        except KeyboardInterrupt:
            raise
        except BaseException as error:
            self._fail(self._describe(error) + migrations.advice(error, Path(self._file)))
        finally:
            signal.setitimer(signal.ITIMER_PROF, 0)
            sys.stdout = sys.__stdout__
            sys.stderr = sys.__stderr__

    def report(self, verdict: list[str] | None) -> None:
        print(json.dumps(verdict), file=self._verdicts)

    def _fail(self, what: str) -> NoReturn:
        """Report a failure and exit at once, since a signal handler's exception could be swallowed."""
        if self._live:
            print(what, flush=True)
        else:
            replay = [f"To replay it: mk8s learn replay {self._replay}"] if self._replay else []
            self.report([self._goal, "\n".join([*self._story.ending(), what, *replay])])
        os._exit(_EXIT_FAILED)

    def _is_learners(self, frame: FrameType) -> bool:
        function = frame.f_code.co_qualname.partition(".<locals>")[0]
        return frame.f_code.co_filename == self._file and function in [*self._functions, "<module>"]

    def _describe(self, error: BaseException) -> str:
        """Describe an exception, with the stack from the learner's function on."""
        frames = list(traceback.walk_tb(error.__traceback__))
        own = [position for position, (frame, _) in enumerate(frames) if self._is_learners(frame)]
        summary = "".join(traceback.format_exception_only(error)).rstrip()
        if isinstance(error, SyntaxError):
            return f"Python cannot read your file:\n{summary}"
        if not own:
            return f"The code around yours failed on what your code had done or returned:\n{_stack(frames)}{summary}"
        frame, line = frames[-1]
        if isinstance(error, NotImplementedError) and self._is_learners(frame):
            return f"{frame.f_code.co_name} is not written yet: see line {line} of {self._file}"
        frames = frames[own[0] :]
        return f"Your code raised an exception:\n{_stack(frames[:_FRAMES])}{summary}"

    def _sample(self, _: int, frame: FrameType | None) -> None:
        """End the case if one call of the learner's function has been running for seconds."""
        own = [caller for caller, _ in traceback.walk_stack(frame) if self._is_learners(caller)]
        call = own[-1] if own and own[-1].f_code.co_name != "<module>" else None
        self._call_samples = self._call_samples + 1 if call is self._call else 0
        self._call = call
        self._run_samples += 1
        if call is not None and self._call_samples >= _CALL_SAMPLES:
            self._interrupt(f"A call of {call.f_code.co_name} does not return. Is there an endless loop?", frame)
        if self._run_samples >= _RUN_SAMPLES:
            self._interrupt("This case does not end. Is there an endless loop?", frame)

    def _interrupt(self, what: str, frame: FrameType | None) -> NoReturn:
        own = [(caller, line) for caller, line in traceback.walk_stack(frame) if self._is_learners(caller)]
        self._fail(f"{what}\n{_stack(own[:1])}".rstrip())


def _stack(frames: list[tuple[FrameType, int]]) -> str:
    """Format the innermost frames. A frame that a signal has interrupted may have no line number."""
    located = [(frame, line or frame.f_code.co_firstlineno) for frame, line in frames[-_FRAMES:]]
    return "".join(traceback.StackSummary.extract(iter(located)).format())


def _runs(name: str, case: Case) -> Iterator[tuple[str, int]]:
    """Yield the name and seed of each run of a case."""
    yield from ((f"{name}:{seed}", seed) for seed in range(case.seeds)) if case.seeds else [(name, 0)]


def _main(check: str, module: str, file: str, functions: str, replay: str = "") -> int:
    assert module not in sys.modules, f"{module} was imported before the learner's file could replace it"
    sys.meta_path.insert(0, _LearnerModule(module, file))
    judge = _Judge(file, functions.split(","), live=bool(replay))
    judge.run("Python can import your file.", "", 0, lambda _: __import__(module))
    try:
        defined = runpy.run_path(check)
    except ImportError as error:
        sys.exit(f"{check}: {error}{migrations.advice(error, Path(check))}")
    cases = {name.replace("_", "-"): case for name, case in defined.items() if isinstance(case, Case)}
    if replay:
        return _replay(judge, cases, replay)
    for name, case in cases.items():
        for run, seed in _runs(name, case):
            judge.run(case.goal, run, seed, case.play)
        judge.report([case.goal, ""])
    judge.report(None)
    return 0


def _replay(judge: _Judge, cases: dict[str, Case], run: str) -> int:
    name, _, seed = run.partition(":")
    if name not in cases or not (seed or "0").isdecimal():
        names = ", ".join(f"{name}:SEED" if case.seeds else name for name, case in cases.items())
        print(f"error: there is no case {run!r}; the cases are {names}", file=sys.stderr)
        return _EXIT_BAD_INPUT
    judge.run(cases[name].goal, run, int(seed or "0"), cases[name].play)
    print(f"passed: {cases[name].goal}")
    return 0


if __name__ == "__main__":
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    try:
        sys.exit(_main(*sys.argv[1:]))
    except KeyboardInterrupt:
        sys.exit(128 + signal.SIGINT)
