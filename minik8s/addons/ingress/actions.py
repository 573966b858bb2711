"""The actions of a routing rule: forwarding with a rewritten host, path or headers, or responding directly."""

from asyncio import Future
from collections.abc import Callable, Iterable
from typing import NamedTuple

from minik8s.addons.ingress.backends import Backend

type Lines = list[bytes]
#: Starts a check of the request's credentials, and returns whether they will prove valid.
type Authentication = Callable[[], Future[bool]]
#: Counts a request against its limits. Returns what to call when the request has ended, or None if it exceeds them.
type Admission = Callable[[], Callable[[], None] | None]


class HeaderChanges(NamedTuple):
    """Changes to the headers of a request or response.

    ``gone`` holds the lower-case names of the headers to remove, including those being replaced. ``replaced`` and
    ``added`` are the complete header lines to append afterwards.

    A change to responses may be limited to some ``statuses``, or with ``only_proxied`` to those of a backend.
    """

    replaced: tuple[bytes, ...] = ()
    added: tuple[bytes, ...] = ()
    gone: frozenset[bytes] = frozenset()
    statuses: frozenset[int] | None = None
    only_proxied: bool = False


def changed(lines: Lines, changes: Iterable[HeaderChanges]) -> Lines:
    """Return the header lines with these changes applied, in order."""
    for change in changes:
        lines = [line for line in lines if line.partition(b":")[0].lower() not in change.gone]
        lines += change.replaced
        lines += change.added
    return lines


def changed_response(lines: Lines, changes: Iterable[HeaderChanges], status: int, *, proxied: bool) -> Lines:
    """Return a response's header lines with the changes that apply to it. ``proxied`` means that a backend sent it."""
    for_status = (change for change in changes if change.statuses is None or status in change.statuses)
    return changed(lines, (change for change in for_status if proxied or not change.only_proxied))


class DirectResponse(NamedTuple):
    """A response that the proxy generates itself: an error or, with ``location``, a redirect.

    ``headers`` are further header lines.
    """

    status: int
    text: str
    location: bytes = b""
    headers: tuple[bytes, ...] = ()


TOO_LARGE = DirectResponse(413, "the request's body is larger than proxy-body-size allows")
#: The status is ingress-nginx's default.
LIMITED = DirectResponse(503, "this client exceeds the Ingress's limit of requests or connections")


class Timeouts(NamedTuple):
    """Seconds to wait for a backend, as nginx counts them: to connect, between two writes, and between two reads."""

    connect: float = 5
    send: float = 60
    read: float = 60


class Proxying(NamedTuple):
    """How a request is forwarded.

    - ``max_body``: the limit on a chunked body, in bytes; 0 for none.
    - ``timeouts``: if set, these replace the proxy's own.
    - ``tls``: connect with TLS. As in ingress-nginx, the backend's certificate is not verified.
    - ``authentication``: must succeed first; otherwise the route's ``refusal`` is sent.
    - ``admission``: comes before that, and also before a ``refusal``. If it fails, :data:`LIMITED` is sent.
    """

    max_body: int = 0
    timeouts: Timeouts | None = None
    tls: bool = False
    authentication: Authentication | None = None
    admission: Admission | None = None


DEFAULT_PROXYING = Proxying()


class RouteAction(NamedTuple):
    """How the proxy handles a request that matched a rule.

    - ``backend``: where to forward it, or None to send the response ``refusal`` instead.
    - ``host``, ``url``: the Host header and request target to forward it with.
    - ``request``, ``response``: the header changes to apply in each direction.
    - ``timeout``: seconds until the response must begin; 0 for unlimited, None for the proxy's default.
    - ``proxying``: limits, TLS and authentication.
    """

    backend: Backend | None
    refusal: DirectResponse
    host: bytes
    url: bytes
    request: tuple[HeaderChanges, ...] = ()
    response: tuple[HeaderChanges, ...] = ()
    timeout: float | None = None
    proxying: Proxying = DEFAULT_PROXYING
