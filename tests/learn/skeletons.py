"""Fills the course's skeletons with answers."""

import re
import textwrap

from minik8s.learn.course import Course
from minik8s.learn.exercise import BUILT_IN, find

NAMES = [exercise.name for exercise in find(BUILT_IN) if exercise.build]


def filled_in(course: Course, name: str, *bodies: str) -> str:
    """Return the exercise's file with these bodies in place of its stubs."""
    spec = course.exercise(name).build
    text = spec.emptied()
    for function, body in zip(spec.functions, bodies, strict=True):
        definition = text.index(f"def {function.rpartition('.')[2]}(")
        stub = re.compile(r"( +)raise NotImplementedError.*").search(text, definition)
        text = text[: stub.start()] + textwrap.indent(textwrap.dedent(body).strip(), stub[1]) + text[stub.end() :]
    return text
