"""Expands ``$(VAR)`` in commands, arguments and environment values, by upstream's rules.

``$$`` is a literal dollar sign, so ``$$(VAR)`` gives ``$(VAR)``. References to undefined names are left unchanged.

Thirty variables that each repeat the previous one twice would take gigabytes, so results are limited to what execve
accepts.
"""

from collections.abc import Callable, Iterator, Mapping

from minik8s.kubelet.container.failures import CREATE, ContainerFailure

#: execve's limits for one argument or variable (MAX_ARG_STRLEN) and for all of them (three quarters of _STK_LIM).
_MAX_ARG_SIZE = 128 * 1024
_MAX_TOTAL_SIZE = 6 * 1024 * 1024


class SizeBudget:
    """Limits the total size of a program's arguments or environment."""

    def __init__(self) -> None:
        self._remaining = _MAX_TOTAL_SIZE

    def take(self, text: str) -> str:
        """Charge ``text`` to the budget and return it. Raises ContainerFailure when the budget is exceeded."""
        self._remaining -= len(text)
        if self._remaining < 0:
            raise _too_long()
        return text


def _too_long() -> ContainerFailure:
    return ContainerFailure(CREATE, "argument list too long")


def expand(text: str, values: Mapping[str, str]) -> str:
    """Expand the ``$(VAR)`` references in ``text``. Raises ContainerFailure if the result is too long for execve."""
    if "$" not in text:
        return text
    parts: list[str] = []
    size = 0
    for part in _parts(text, lambda name: values.get(name, f"$({name})")):
        size += len(part)
        if size > _MAX_ARG_SIZE:
            raise _too_long()
        parts.append(part)
    return "".join(parts)


def referenced(text: str) -> set[str]:
    """Return the names of the variables that ``text`` refers to."""
    names: set[str] = set()

    def note(name: str) -> str:
        names.add(name)
        return ""

    list(_parts(text, note))
    return names


def _parts(text: str, value_of: Callable[[str], str]) -> Iterator[str]:
    """Yield the pieces of the expanded text: its literal runs, and ``value_of(name)`` for each reference."""
    position = 0
    last_paren = text.rfind(")")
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
        elif following == "(" and dollar < last_paren:
            end = text.find(")", dollar + 2)
            yield value_of(text[dollar + 2 : end])
            position = end + 1
        elif following == "(":
            yield "$("
            position = dollar + 2
        else:
            yield "$" + following
            position = dollar + 2
