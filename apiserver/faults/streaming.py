"""Streaming lists (KEP-3157): the objects with which a watch begins, and how to serve them from an older revision."""

from itertools import islice
from urllib.parse import urlencode

from minik8s.apiserver.encoding.negotiation import negotiate
from minik8s.apiserver.endpoint import Endpoint
from minik8s.apiserver.handlers.listoptions import parse_resource_version
from minik8s.apiserver.handlers.queryoptions import TableOptions, WatchOptions
from minik8s.apiserver.handlers.selection import select
from minik8s.apiserver.handlers.watch import watch_options
from minik8s.apiserver.request import Request

#: The annotation of the bookmark that ends a streaming list.
END_OF_LIST = "k8s.io/initial-events-end"
#: How many of a kind's latest changes are searched for one that a list can miss.
_SEARCHED_CHANGES = 100


def begins_with_list(request: Request) -> bool:
    """Return whether a watch begins with an ADDED event for each existing object."""
    options = WatchOptions.from_request(request)
    if options.send_initial_events is not None:
        return options.send_initial_events
    return not parse_resource_version(options.resource_version)


def stale_revision(request: Request, endpoint: Endpoint) -> int | None:
    """Return the revision before the latest change to what a watch lists, or None if its list may not be that old.

    A list without a resourceVersion is consistent. With one, it may come from any cache that has reached that version.
    """
    oldest = parse_resource_version(watch_options(request).resource_version)
    if oldest is None or not begins_with_list(request):
        return None
    scope = select(request, endpoint.strategy).scope
    for change in islice(reversed(endpoint.cache.history.changes), _SEARCHED_CHANGES):
        if _in_scope(change.key, scope):
            return change.revision - 1 if change.revision > oldest else None
    return None


def list_at(request: Request, endpoint: Endpoint, revision: int) -> bytes:
    """Return the events with which a watch would have begun at ``revision``, which the cache's history must reach."""
    cache = endpoint.cache
    selection = select(request, endpoint.strategy)
    entries = {entry.key: entry for entry in cache.entries(selection.scope)}
    for change in reversed(cache.history.after(revision)):
        if change.previous is None:
            entries.pop(change.key, None)
        elif _in_scope(change.key, selection.scope):
            entries[change.key] = change.previous
    accepted = negotiate(request.header(b"accept"), collection=False, stream=True)
    form = endpoint.form(accepted, TableOptions.from_request(request).include_object if accepted.as_kind else "")
    events = []
    for key in sorted(entries):
        if selection.matches is None or selection.matches(cache.attributes(entries[key])):
            events.append(form.event("ADDED", entries[key].body))
    options = watch_options(request)
    if options.send_initial_events and options.allow_watch_bookmarks:
        events.append(form.bookmark(revision, True))
    return b"".join(events)


def resume_at(request: Request, revision: int) -> None:
    """Turn a watch into one of the changes after ``revision``, without a list."""
    dropped = ("sendInitialEvents", "resourceVersionMatch")
    query = {key: value for key, value in request.query.items() if key not in dropped}
    request.replace_query(urlencode(query | {"resourceVersion": str(revision)}).encode())


def _in_scope(key: str, scope: str) -> bool:
    """Return whether a key is in a scope: everything (empty), ``namespace/``, or one key."""
    is_prefix = not scope or scope.endswith("/")
    return key.startswith(scope) if is_prefix else key == scope
