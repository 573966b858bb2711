"""What a rule may do with a request besides leading it to a Service: another host or path, other headers, an answer of its own."""

from collections.abc import Iterable
from typing import NamedTuple

from minik8s.addons.ingress.backends import Backend

Lines = list[bytes]


class HeaderChanges(NamedTuple):
    """``replaced`` and ``added`` are whole lines, ``gone`` the names in lower case whose own lines go: those of ``replaced``, too."""

    replaced: tuple[bytes, ...] = ()
    added: tuple[bytes, ...] = ()
    gone: frozenset[bytes] = frozenset()


def changed(lines: Lines, changes: Iterable[HeaderChanges]) -> Lines:
    for change in changes:
        lines = [line for line in lines if line.partition(b":")[0].lower() not in change.gone]
        lines += change.replaced
        lines += change.added
    return lines


class Refusal(NamedTuple):
    """An answer of our own. ``location`` makes it a redirect."""

    status: int
    text: str
    location: bytes = b""


class Way(NamedTuple):
    """``host`` and ``url`` are what the endpoint is asked for; ``refusal`` is the answer when there is no ``backend``.

    ``patience``: seconds until an answer must have begun; 0: for ever, None: the proxy's own.
    """

    backend: Backend | None
    refusal: Refusal
    host: bytes
    url: bytes
    request: tuple[HeaderChanges, ...] = ()
    response: tuple[HeaderChanges, ...] = ()
    patience: float | None = None
