"""Patterns of a schema: regular expressions as Go has them, run by RE2.

Their time grows with the text and never explodes, whoever wrote the pattern. The library is loaded with the first pattern.
"""

from collections.abc import Callable
from functools import lru_cache

from minik8s.componentbase import optional

#: Programs from here on are searched for the match's place too, which is slower and never runs out of memory. Nobody writes such a pattern.
_LARGE = 10_000
#: What a smaller one may take for its states; it forgets them and goes on when that is full. RE2 grants 8 MB.
_SMALL, _SMALL_MEMORY = 1000, 1 << 20

#: What RE2 says of a pattern -> what Go says.
_COMPLAINTS = {
    "invalid escape sequence": "invalid escape sequence",
    "invalid character class": "invalid character class",
    "invalid character class range": "invalid character class range",
    "missing ]": "missing closing ]",
    "missing )": "missing closing )",
    "unexpected )": "unexpected )",
    "trailing \\": "trailing backslash at end of expression",
    "no argument for repetition operator": "missing argument to repetition operator",
    "invalid repetition size": "invalid repeat count",
    "bad repetition operator": "invalid nested repetition operator",
    "invalid perl operator": "invalid or unsupported Perl syntax",
    "invalid UTF-8": "invalid UTF-8",
    "invalid named capture group": "invalid named capture",
    "pattern too large - compile failed": "expression too large",
}


class PatternError(ValueError):
    """The pattern is none; the text is Go's."""


@lru_cache(256)
def matcher(pattern: str) -> Callable[[str], bool]:
    """Whether a text has the pattern in it. Raises PatternError."""
    if missing := optional.missing("re2"):
        raise PatternError(missing)
    import re2  # 3 MB, and most schemas have no pattern

    options = re2.Options()
    options.log_errors = False
    options.never_capture = True
    try:
        compiled = re2.compile(pattern, options)
    except re2.error as e:
        raise PatternError(_complaint(e.args[0].decode("utf-8", "replace"))) from None
    if compiled.programsize > _LARGE:
        return lambda text: compiled.search(text) is not None
    # A set of one answers ten times faster: it does not tell where.
    if compiled.programsize < _SMALL:
        options.max_mem = _SMALL_MEMORY
    one = re2.Set.SearchSet(options)
    one.Add(pattern)
    one.Compile()
    find = one.Match
    return lambda text: bool(find(text))


def _complaint(text: str) -> str:
    what, _, where = text.partition(": ")
    return f"error parsing regexp: {_COMPLAINTS.get(what, what)}: `{where}`"
