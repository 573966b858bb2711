"""``$(VAR)`` in commands, arguments and environment values: upstream's little language.

``$$`` is a dollar sign, so ``$$(VAR)`` stays ``$(VAR)``; a reference to a name that nobody knows stays as it is written.

Thirty variables of which each holds the one before it twice would make gigabytes. So nothing grows beyond what Linux lets a program
be started with.
"""

from collections.abc import Iterator, Mapping

from minik8s.kubelet.container.failures import CREATE, ContainerFailure

#: Characters of one argument or variable (MAX_ARG_STRLEN), and of all of them (three quarters of _STK_LIM): beyond, execve fails.
_MAX_ARG_SIZE, _MAX_TOTAL_SIZE = 128 * 1024, 6 * 1024 * 1024


class SizeBudget:
    """What is left for the arguments or the variables of one program."""

    def __init__(self) -> None:
        self._left = _MAX_TOTAL_SIZE

    def take(self, text: str) -> str:
        """The text. Raises ContainerFailure when there is no room for it."""
        self._left -= len(text)
        if self._left < 0:
            raise _too_long()
        return text


def _too_long() -> ContainerFailure:
    return ContainerFailure(CREATE, "argument list too long")


def expand(text: str, values: Mapping[str, str]) -> str:
    """Raises ContainerFailure for a text that grows beyond what a program can be given."""
    if "$" not in text:
        return text
    parts: list[str] = []
    size = 0
    for part in _parts(text, values):
        size += len(part)
        if size > _MAX_ARG_SIZE:
            raise _too_long()
        parts.append(part)
    return "".join(parts)


def _parts(text: str, values: Mapping[str, str]) -> Iterator[str]:
    position, last_end = 0, text.rfind(")")
    while True:
        dollar = text.find("$", position)
        if dollar < 0 or dollar + 1 >= len(text):
            yield text[position:]
            return
        yield text[position:dollar]
        following = text[dollar + 1]
        if following == "$":
            yield "$"
            position = dollar + 2
        elif following == "(" and dollar < last_end:
            end = text.find(")", dollar + 2)
            name = text[dollar + 2 : end]
            yield values.get(name, f"$({name})")
            position = end + 1
        elif following == "(":
            yield "$("
            position = dollar + 2
        else:
            yield "$" + following
            position = dollar + 2
