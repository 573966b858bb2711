"""The CEL regex library: ``find`` and ``findAll``. It uses RE2, so matching takes linear time."""

import math
from functools import lru_cache
from typing import Any

from minik8s.apimachinery.cel.errors import Budget, Failure
from minik8s.apimachinery.cel.functions import Library
from minik8s.apimachinery.regexpsyntax import to_re2
from minik8s.util import optional

regex = Library()

#: The steps of work in a call into RE2, and in each match that it returns.
_CALL_STEPS = 5
_MATCH_STEPS = 10


def compiled(budget: Budget, text: str, pattern: str) -> Any:
    """Compile a pattern and charge for a match as upstream does, by the product of the text and pattern lengths."""
    text_cost = math.ceil((len(text) + 1) / 10)
    pattern_cost = math.ceil(len(pattern) / 4)
    budget.count_steps(_CALL_STEPS if pattern else _CALL_STEPS + text_cost)
    budget.spend(text_cost * pattern_cost)
    return _compile(pattern)


@lru_cache(256)
def _compile(pattern: str) -> Any:
    if missing := optional.missing("re2"):
        raise Failure(missing)
    import re2  # noqa: PLC0415 - 3 MB, and most expressions have no pattern

    options = re2.Options()
    options.log_errors = False
    has_unicode_class = "\\p" in pattern or "\\P" in pattern
    options.max_mem = 32 << 20 if has_unicode_class else 1 << 20
    try:
        return re2.compile(to_re2(pattern) if has_unicode_class else pattern, options)
    except re2.error as error:
        reason = error.args[0]
        text = reason.decode("utf-8", "replace") if isinstance(reason, bytes) else reason
        raise Failure(f"error parsing regexp: {text}") from None


@regex("(string).find(string) -> string", metered=True)
def find(budget: Budget, text: str, pattern: str) -> str:
    match = compiled(budget, text, pattern).search(text)
    return match[0] if match else ""


@regex("(string).findAll(string) -> list<string>", metered=True)
def find_all(budget: Budget, text: str, pattern: str) -> list[str]:
    return find_some(budget, text, pattern, -1)


@regex("(string).findAll(string, int) -> list<string>", metered=True)
def find_some(budget: Budget, text: str, pattern: str, limit: int) -> list[str]:
    """Return up to ``limit`` matches, or all if it is negative."""
    matches: list[str] = []
    end = -1
    for match in compiled(budget, text, pattern).finditer(text):
        if len(matches) == limit:
            break
        budget.count_steps(_MATCH_STEPS)
        if match.end() != end:  # Go skips an empty match right after another match
            matches.append(match[0])
        end = match.end()
    return matches
