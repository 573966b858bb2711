"""Finds the commands that a message tells the user to run."""

import re
from typing import NamedTuple

#: After a colon or "run", a command reaches to the end of its clause. Inside a sentence, only its flags belong to it.
_COMMAND = re.compile(
    r"(?P<lead>: +|\brun )?(?P<variable>MK8S_HOME=(?:'[^']*'|\"[^\"]*\"|\S)+ )?(?<![.\w-])(?:/\S+/)?mk8s "
    r"(?(lead)(?P<clause>[a-z].*?)(?=$|[;,)]|\. | (?:and|or|on|there|again|first|to|with) )"
    r"|(?P<flags>(?:up|upgrade)(?: --[a-z-]+ [\w./-]*\w)*))",
    re.MULTILINE,
)
_ONLY_READS = ("status", "why", "logs", "doctor", "store check", "get", "clusters")
_DESTROYS = ("--purge", "--force", "delete", "rm")


class Advice(NamedTuple):
    variable: str
    arguments: str
    #: The message says that this finishes the command that failed.
    is_repetition: bool


def commands(text):
    """Return every command in a text."""
    found = []
    for match in _COMMAND.finditer(text):
        sentence = re.split(r"[\n;,]", text[: match.start()])[-1]
        arguments = re.sub(r"^up [a-z].*", "up", match["clause"] or match["flags"])  # as in "mk8s up creates it"
        found.append(Advice(match["variable"] or "", arguments, "repeat" in sentence))
    return found


def remedy(text):
    """Return the command that repairs, or None. One that has a placeholder, or deletes data, is the user's choice."""
    remedies = [
        advice
        for advice in commands(text)
        if advice.is_repetition
        or not (
            advice.arguments.startswith(_ONLY_READS)
            or any(word.isupper() or word in _DESTROYS for word in advice.arguments.split())
        )
    ]
    return max(remedies, key=lambda advice: advice.is_repetition, default=None)
