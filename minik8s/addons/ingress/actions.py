"""The actions of a routing rule: forwarding with a rewritten host, path or headers, or responding directly."""

from collections.abc import Iterable
from typing import NamedTuple

from minik8s.addons.ingress.backends import Backend

Lines = list[bytes]


class HeaderChanges(NamedTuple):
    """Changes to the headers of a request or response.

    ``gone`` holds the lower-case names of the headers to remove, including those being replaced. ``replaced`` and
    ``added`` are the complete header lines to append afterwards.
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
    """How the proxy handles a request that matched a rule.

    - ``backend``: where to forward it, or None to send the response ``refusal`` instead.
    - ``host``, ``url``: the Host header and request target to forward it with.
    - ``request``, ``response``: the header changes to apply in each direction.
    - ``timeout``: seconds until the response must begin; 0 for unlimited, None for the proxy's default.
    """

    backend: Backend | None
    refusal: DirectResponse
    host: bytes
    url: bytes
    request: tuple[HeaderChanges, ...] = ()
    response: tuple[HeaderChanges, ...] = ()
    timeout: float | None = None
