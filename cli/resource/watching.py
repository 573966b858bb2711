"""Follows objects for the commands that wait or watch. Upstream: ``UntilWithSync`` in client-go."""

import contextlib
from collections.abc import AsyncIterator, Callable, Coroutine, Iterator
from http import HTTPStatus
from typing import Any

from minik8s.apimachinery.meta import Object
from minik8s.cli.util.errors import print_error
from minik8s.cli.util.session import Session, request_timeout, with_timeout
from minik8s.kubeclient.rest import ApiError, ResourceClient
from minik8s.kubeclient.transport.wire import TransportError

_RETRY_SECONDS = 0.5


async def states(client: ResourceClient, namespace: str | None, name: str) -> AsyncIterator[Object | None]:
    """Yield an object as it is and then at each change, or None when it does not exist. Never ends.

    An outage of the API server is reported once and outlasted; the caller sets the timeout. A state may be repeated.
    """
    field = f"metadata.name={name}"
    has_warned = False
    while True:
        try:
            listed = await client.list(namespace, field_selector=field)
            has_warned = False
            yield next(iter(listed["items"]), None)
            version = listed["metadata"]["resourceVersion"]
            async for event in client.watch(namespace, resource_version=version, field_selector=field, bookmarks=False):
                yield None if event.type == "DELETED" else event.object
        except (TransportError, ApiError) as error:
            if not _is_transient(error):
                raise
            is_outage = not (isinstance(error, ApiError) and error.expired)
            if is_outage and not has_warned:
                print_error(f"warning: cannot watch {client.plural}/{name}: {error}; trying again")
                has_warned = True
        await client.client.sleep(_RETRY_SECONDS)


async def until_request_timeout(session: Session, watch: Callable[..., Coroutine[Any, Any, None]], *args: Any) -> None:
    """Run ``watch(session, *args)``. If ``--request-timeout`` was given, it ends the watch, which is no error."""
    options = session.options
    try:
        await with_timeout(session, request_timeout(options) if "request-timeout" in options.given else 0, watch, *args)
    except TimeoutError:
        if options.v:
            print_error(f"Timeout: --request-timeout={options.request_timeout} ended the watch")


@contextlib.contextmanager
def ignoring_outage() -> Iterator[None]:
    """Suppress the errors that a restart of the API server causes, for one attempt of a caller that polls."""
    try:
        yield
    except (TransportError, ApiError) as error:
        if not _is_transient(error):
            raise


def _is_transient(error: Exception) -> bool:
    """Return whether a request that failed like this may succeed later, as after a restart of the API server."""
    if isinstance(error, ApiError):
        return error.expired or error.code == HTTPStatus.TOO_MANY_REQUESTS or error.code >= 500
    return isinstance(error, TransportError)
