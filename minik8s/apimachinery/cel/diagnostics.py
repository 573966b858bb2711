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

    def reworded(found: re.Match[str]) -> str:
        line = int(found[1])
        column = int(found[2])
        what = found[3]
        for pattern, words in _REWORDED:
            what = pattern.sub(words, what)
        what = strip_packages(what)
        before = lines[line - 1][: column - 1] if 0 < line <= len(lines) else ""
        return f"ERROR: <input>:{line}:{column}: {_with_receiver(what, before)}"

    return _LOCATED.sub(reworded, _without_repeated(text))


def _without_repeated(text: str) -> str:
    """Drop follow-up errors caused by an earlier error. Each error is one line plus two lines of source snippet."""
    first, *rest = text.split("\nERROR: ")
    kept = [first]
    for complaint in rest:
        lines = complaint.split("\n")
        kept.append("\n".join(["", *lines[3:]])[1:] if "*error*" in lines[0] else f"ERROR: {complaint}")
    return "\n".join(filter(None, kept))


def _with_receiver(what: str, before: str) -> str:
    """Reword a "no matching overload" message ``what`` as cel-go does for a method call: the argument types ``(int,
    string)`` become ``int.(string)``. Other messages are returned unchanged.

    ``before`` is the source line up to the error, which shows whether the call has a receiver.
    """
    call = _CALL(what)
    if not call or not before.rstrip().endswith(call[1]):
        return what
    if not before.rstrip().removesuffix(call[1]).rstrip().endswith("."):
        return what
    end = _first_comma(call[2])
    receiver = call[2][:end]
    rest = call[2][end:].removeprefix(", ")
    return f"found no matching overload for '{call[1]}' applied to '{receiver}.({rest})'"


def _first_comma(types: str) -> int:
    """Return the index of the first top-level comma in a list of types, skipping commas as in ``map(string, int)``."""
    depth = 0
    for place, character in enumerate(types):
        depth += (character in "(<") - (character in ")>")
        if character == "," and not depth:
            return place
    return len(types)
