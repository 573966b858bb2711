"""Finds and reads exercises. Each is a folder ``TRACK/NN-NAME``, whose number gives its place in the track."""

import re
import runpy
import traceback
from collections.abc import Callable
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import Annotated, Any, Literal, Self

from pydantic import BaseModel, ConfigDict, Field, StringConstraints, model_validator

from minik8s.learn import CourseError, migrations
from minik8s.learn.buildspec import Build
from minik8s.scenario import ScenarioError, loader
from minik8s.util.formats import reader

BUILT_IN = Path(__file__).with_name("exercises")
#: The built-in tracks, in their order, and what the learner does in each. A teacher's tracks follow them.
TRACKS = {
    "use": "write manifests and commands",
    "repair": "find the fault behind a symptom",
    "build": "write a part of Kubernetes, and run a cluster on it",
}
_FOLDER_NAME = re.compile(r"(?:(\d+)-)?([a-z][-a-z0-9]*)")
#: The other entries of the course's folder, in which each exercise gets a folder of its name.
_RESERVED_NAMES = ("activate", "exercises")

_Text = Annotated[str, StringConstraints(strip_whitespace=True, min_length=1)]


class Mistake(BaseModel):
    """A plausible wrong answer: shell commands, and a part of what the check then reports."""

    model_config = ConfigDict(extra="forbid", frozen=True)

    run: _Text
    seen: _Text


class Description(BaseModel):
    """The file ``exercise.yaml``. ``solution`` holds shell commands, and ``patience`` is that of :class:`.lab.Lab`."""

    model_config = ConfigDict(extra="forbid", frozen=True)

    title: _Text
    task: _Text
    hints: list[_Text] = []
    solution: _Text | None = None
    explanation: _Text
    #: Where to read on: URLs, and files below ``minik8s/``.
    reading: list[_Text] = []
    needs: list[Literal["linux", "root"]] = []
    patience: Annotated[float, Field(gt=0, le=600, strict=True)] = 10.0
    mistakes: list[Mistake] = []
    build: Build | None = None
    #: The Build exercises whose answers this one puts together, in place of a file of its own.
    parts: list[_Text] = []

    @model_validator(mode="after")
    def _has_solution(self) -> Self:
        if not (self.solution or self.build or self.parts):
            raise ValueError("solution is required: give the shell commands that solve the exercise")
        return self


@dataclass
class Exercise:
    """An exercise's folder. Its files are read on first use, which raises CourseError if one is invalid."""

    name: str
    track: str
    folder: Path

    @cached_property
    def description(self) -> Description:
        path = self.folder / "exercise.yaml"
        try:
            documents = reader.documents(reader.read_bytes(path), str(path))
            if len(documents) != 1 or not isinstance(documents[0].value, dict):
                raise CourseError(f"{path} must hold one mapping, with title, task, solution and explanation")
            return loader.validated(Description, documents[0], str(path))
        except (reader.ReadError, ScenarioError) as error:
            raise CourseError(str(error)) from None

    @property
    def build(self) -> Build | None:
        return self.description.build

    @property
    def is_build(self) -> bool:
        """Whether the answer is code on which the check starts a cluster, and not a change to a running one."""
        return bool(self.build or self.description.parts)

    @cached_property
    def script(self) -> dict[str, Any]:
        """The global names of ``check.py``."""
        path = self.folder / "check.py"
        if not path.is_file():
            raise CourseError(f"{path} is missing: it holds the functions check_NAME(lab) that judge an answer")
        try:
            return runpy.run_path(str(path))
        except Exception as error:
            raise self.script_error(error) from None

    def goals(self) -> list[tuple[str, Callable[..., None]]]:
        """Return the functions ``check_*`` of ``check.py`` in their order, each after the goal that it judges."""
        path = self.folder / "check.py"
        goals = []
        for name, function in self.script.items():
            if name.startswith("check_") and callable(function):
                if not function.__doc__:
                    raise CourseError(f"{path}: {name} needs a docstring, which the learner sees as its goal")
                goals.append((function.__doc__.strip().partition("\n")[0], function))
        if not goals:
            raise CourseError(f"{path} checks nothing: it needs a function check_NAME(lab)")
        return goals

    def script_error(self, error: Exception) -> CourseError:
        """Return the error for an exception in ``check.py``, with its line."""
        path = str(self.folder / "check.py")
        lines = [frame.lineno for frame in traceback.extract_tb(error.__traceback__) if frame.filename == path]
        place = f"{path}:{lines[-1]}" if lines else path
        advice = migrations.advice(error, Path(path))
        return CourseError(f"the exercise {self.name} failed to run: {place}: {type(error).__name__}: {error}{advice}")


def find(*roots: Path) -> list[Exercise]:
    """Return the exercises below these folders, in the order of the course. Raises CourseError for a bad name."""
    found: dict[str, tuple[int, Exercise]] = {}
    for root in roots:
        if misplaced := next(root.glob("*/exercise.yaml"), None):
            raise CourseError(f"{misplaced.parent} is in no track: move it to {root}/TRACK/{misplaced.parent.name}")
        for folder in sorted(root.glob("[!._]*/[!._]*")):
            if not folder.is_dir():
                continue
            match = _FOLDER_NAME.fullmatch(folder.name)
            if not match or match[2] in _RESERVED_NAMES:
                raise CourseError(f"{folder} cannot name an exercise: use a name such as 01-first-steps")
            name = match[2]
            if name in found:
                raise CourseError(f"{folder} has the same name as {found[name][1].folder}: rename it")
            found[name] = (int(match[1] or 0), Exercise(name, folder.parent.name, folder))
    tracks = list(dict.fromkeys([*TRACKS, *(exercise.track for _, exercise in found.values())]))
    ordered = sorted(found.values(), key=lambda entry: (tracks.index(entry[1].track), entry[0]))
    return [exercise for _, exercise in ordered]
