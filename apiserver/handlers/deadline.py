"""The ``timeout`` parameter of a request. Upstream: ``endpoints/filters/request_deadline.go``."""

from minik8s.apimachinery.errors import bad_request, quote
from minik8s.apiserver.request import Request
from minik8s.util.formats.duration import parse_seconds


def requested_timeout(request: Request) -> float:
    """Return the client's timeout in seconds, or 0 if it set none. Raises 400 if it is not a duration."""
    text = request.query.get("timeout", "")
    try:
        return parse_seconds(text) if text else 0
    except ValueError:
        detail = f"time: invalid duration {quote(text)}"
        raise bad_request(f"invalid timeout specified in the request URL - {detail}") from None
