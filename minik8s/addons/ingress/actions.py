"""The actions of a routing rule: forwarding with a rewritten host, path or headers, or responding directly."""

from collections.abc import Iterable
from typing import NamedTuple

from minik8s.addons.ingress.backends import Backend

Lines = list[bytes]


class HeaderChanges(NamedTuple):
    """A header modifier. ``replaced`` and ``added`` are whole lines; ``gone`` holds the lower-case names to remove
    first, including the replaced ones.
    """

    replaced: tuple[bytes, ...] = ()
    added: tuple[bytes, ...] = ()
    gone: frozenset[bytes] = frozenset()


def changed(lines: Lines, changes: Iterable[HeaderChanges]) -> Lines:
    for change in changes:
        lines = [line for line in lines if line.partition(b":")[0].lower() not in change.gone]
        lines += change.replaced
        lines += change.added
    return lines


class DirectResponse(NamedTuple):
    """A response that the proxy generates itself: an error or, with ``location``, a redirect."""

    status: int
    text: str
    location: bytes = b""


class RouteAction(NamedTuple):
    """How to handle a request: forward it to ``backend`` with this ``host`` and ``url``, or send ``refusal`` if there
    is no backend.

    ``timeout`` is the seconds until the response must begin: 0 for unlimited, None for the proxy's default.
    """

    backend: Backend | None
    refusal: DirectResponse
    host: bytes
    url: bytes
    request: tuple[HeaderChanges, ...] = ()
    response: tuple[HeaderChanges, ...] = ()
    timeout: float | None = None
