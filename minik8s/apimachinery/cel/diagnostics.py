"""Rewrite the C++ type checker's error messages to match those of cel-go, which upstream uses."""

import re
from itertools import dropwhile

_LOCATED = re.compile(r"^ERROR: <input>:(\d+):(\d+): (.*)$", re.MULTILINE)
_REWORDED = (
    (re.compile(r"(undefined field '[^'\n]*') not found in struct '[^'\n]*'"), r"\1"),
    (
        re.compile(r"expression of type '([^'\n]*)' cannot be the operand of a select operation"),
        r"type '\1' does not support field selection",
    ),
    (re.compile(r"cannot be the range of a comprehension"), "cannot be range of a comprehension"),
    (re.compile(r"\bnull_type\b"), "null"),
    # The container of constructed object types; see ``mutation.py``.
    (re.compile(r"\(in container '[^'\n]*'\)"), "(in container '')"),
)
#: Splits text into dotted names and separators.
_NAMES = re.compile(r"([^\w.])").split
_CALL = re.compile(r"found no matching overload for '([^'\n]*)' applied to '\(([^'\n]*)\)'").fullmatch


def strip_packages(text: str) -> str:
    """Remove from the type names in ``text`` the ``_`` packages that ``mutation.py`` adds for the type checker:
    ``_._.Object.spec`` becomes ``Object.spec``.
    """
    return "".join(map(_without_package, _NAMES(text)))


def _without_package(name: str) -> str:
    rest = list(dropwhile("_".__eq__, name.split(".")))
    return ".".join(rest) if rest and rest[0] in ("Object", "JSONPatch") else name


def format_checker_error(text: str, expression: str) -> str:
    """Convert a checker error to cel-go's wording. ``text`` is a status code, then a location line and a snippet per
    error.
    """
    text = text.partition(": ")[2].removesuffix(" [INVALID_ARGUMENT]").removesuffix(" [CANCELLED]")
    lines = expression.split("\n")

    def reword(match: re.Match[str]) -> str:
        line = int(match[1])
        column = int(match[2])
        message = match[3]
        for pattern, replacement in _REWORDED:
            message = pattern.sub(replacement, message)
        message = strip_packages(message)
        before = lines[line - 1][: column - 1] if 0 < line <= len(lines) else ""
        return f"ERROR: <input>:{line}:{column}: {_with_receiver(message, before)}"

    return _LOCATED.sub(reword, _drop_follow_ups(text))


def _drop_follow_ups(text: str) -> str:
    """Drop follow-up errors caused by an earlier error. Each error is one line plus two lines of source snippet."""
    first, *rest = text.split("\nERROR: ")
    errors = [first]
    for error in rest:
        lines = error.split("\n")
        is_follow_up = "*error*" in lines[0]
        errors.append("\n".join(lines[3:]) if is_follow_up else f"ERROR: {error}")
    return "\n".join(filter(None, errors))


def _with_receiver(message: str, before: str) -> str:
    """Reword a "no matching overload" message as cel-go does for a method call: the argument types ``(int,
    string)`` become ``int.(string)``. Other messages are returned unchanged.

    ``before`` is the source line up to the error, which shows whether the call has a receiver.
    """
    call = _CALL(message)
    if not call:
        return message
    function, types = call.groups()
    before = before.rstrip()
    is_method_call = before.endswith(function) and before.removesuffix(function).rstrip().endswith(".")
    if not is_method_call:
        return message
    end = _first_comma(types)
    receiver = types[:end]
    arguments = types[end:].removeprefix(", ")
    return f"found no matching overload for '{function}' applied to '{receiver}.({arguments})'"


def _first_comma(types: str) -> int:
    """Return the index of the first top-level comma in a list of types, skipping commas as in ``map(string, int)``."""
    depth = 0
    for index, character in enumerate(types):
        depth += (character in "(<") - (character in ")>")
        if character == "," and not depth:
            return index
    return len(types)
