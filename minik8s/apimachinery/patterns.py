"""Match the ``pattern`` of a schema with RE2, which has Go's regular expression syntax.

Matching takes linear time, so untrusted patterns are safe. The library is imported on first use.
"""

from collections.abc import Callable
from functools import lru_cache

from minik8s.apimachinery.regexpsyntax import to_re2, tokens
from minik8s.util import optional

#: Larger programs use a plain search, which is slower but never runs out of memory. Real patterns are far smaller.
_LARGE_PROGRAM = 10_000
#: The DFA cache size for small programs; RE2 resets the cache when it is full. Its default is 8 MB.
_SMALL_PROGRAM = 1000
_SMALL_MEMORY = 1 << 20
#: RE2 compiles a Unicode class to over a thousand instructions, and Go to one. This suffices for ``\p{L}{1,1000}``.
_LARGE_MEMORY = 32 << 20

#: Maps RE2's error messages to Go's.
_GO_MESSAGES = {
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
    """The regular expression is invalid. The message matches Go's."""


@lru_cache(256)
def matcher(pattern: str) -> Callable[[str], bool]:
    """Compile a pattern into a function that reports whether a string contains a match. Raises PatternError."""
    if missing := optional.missing("re2"):
        raise PatternError(missing)
    import re2  # noqa: PLC0415 - 3 MB, and most schemas have no pattern

    options = re2.Options()
    options.log_errors = False
    options.never_capture = True
    default_memory = options.max_mem
    has_unicode_class = "\\p" in pattern or "\\P" in pattern
    if has_unicode_class:
        pattern = to_re2(pattern)
        options.max_mem = _LARGE_MEMORY
    try:
        compiled = re2.compile(pattern, options)
    except re2.error as error:
        raise PatternError(_error_message(error.args[0].decode("utf-8", "replace"))) from None
    if compiled.programsize > _LARGE_PROGRAM:
        return lambda text: compiled.search(text) is not None
    # A one-pattern set is ten times faster, because it does not locate the match.
    options.max_mem = _SMALL_MEMORY if compiled.programsize < _SMALL_PROGRAM else default_memory
    pattern_set = re2.Set.SearchSet(options)
    pattern_set.Add(pattern)
    pattern_set.Compile()
    find = pattern_set.Match
    return lambda text: bool(find(text))


def validate_pattern(pattern: str) -> None:
    """Raise PatternError unless Go compiles the pattern. ``matcher`` also accepts RE2's ``\\C``, for stored schemas."""
    matcher(pattern)
    if r"\C" in pattern and r"\C" in tokens(pattern):
        raise PatternError(_error_message(r"invalid escape sequence: \C"))


def _error_message(text: str) -> str:
    reason, _, fragment = text.partition(": ")
    return f"error parsing regexp: {_GO_MESSAGES.get(reason, reason)}: `{fragment}`"
