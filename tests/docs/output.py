"""Compares the output that a page shows with what a command printed.

Every line shown must be printed, in the same order. A page may leave out lines. White space, times, addresses, our release and
generated names are removed from both sides first. A comment before the output, which readers do not see, names what
else may differ::

    <!-- varies: order, numbers, `Running|Pending` -->

``order`` lets the lines come in any order, ``numbers`` removes all numbers, and each regular expression in backquotes
removes what it matches. A line that is removed whole need not be printed.
"""

import re
from typing import NamedTuple

_ALWAYS_VARIES = (
    r"\b\d\d:\d\d:\d\d(\.\d+)?",  # a time of day
    r"(?<=minik8s[- ])\d+\.\d+\.\d+",  # our release
    r"\b\d+\.\d+\.\d+\.\d+\b",  # an address
    r"(?<![\w.])(\d+(\.\d+)? ?(ms|[smhd]))+\b",  # an age or a duration
    r"-[bcdfghjklmnpqrstvwxz2456789]{5,10}\b|-…",  # a generated suffix, whole or as a trace shortens it
)
_EXAMPLE = re.compile(r"(?s)```sh\n(.*?)```(?:\n\n(?:<!-- varies: ([^\n]*) -->\n)?```text\n(.*?)\n```)?")


class Example(NamedTuple):
    """An ``sh`` block, and the comment and ``text`` block that directly follow it. The last two may be empty."""

    commands: str
    varies: str
    shown: str

    def missing(self, printed: str) -> list[str]:
        """Return the lines that are shown and were not printed."""
        words = set(re.findall(r"\w+", re.sub(r"`.*?`", "", self.varies)))
        assert words <= {"order", "numbers"}, f"unknown words in the comment: {self.varies}"
        patterns = [*re.findall(r"`(.*?)`", self.varies), *_ALWAYS_VARIES]
        if "numbers" in words:
            patterns.append(r"\d+")

        # One long line, since the place where output wraps depends on the length of what varies.
        text = _normalized(printed, patterns)
        position = 0
        missing = []
        for line in self.shown.splitlines():
            expected = _normalized(line, patterns)
            if not expected:
                continue
            found = re.compile(rf"(?<!\w){re.escape(expected)}(?!\w)").search(text, position)
            if not found:
                missing.append(line)
            elif "order" not in words:
                position = found.end()
        return missing


def _normalized(text: str, patterns: list[str]) -> str:
    for pattern in patterns:
        text = re.sub(pattern, " ", text, flags=re.MULTILINE)
    return " ".join(text.split())


def examples(page: str) -> list[Example]:
    return [Example(*groups) for groups in _EXAMPLE.findall(page)]
