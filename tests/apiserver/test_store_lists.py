"""Pages that the watch cache is too young for, and that are read from the store."""

from types import SimpleNamespace

import pytest

from minik8s.apiserver.handlers import read
from minik8s.apiserver.handlers.listoptions import Continue

KEYS = ["a/1", "b/1", "b/10", "b/2", "b/3", "c/1"]
REVISION = 7


async def read_range(prefix, *, start, revision, limit):
    assert revision == REVISION
    items = [SimpleNamespace(key=f"/pods/{key}", value=key.encode(), revision=1) for key in KEYS]
    items = [item for item in items if item.key.startswith(prefix) and item.key >= start]
    return SimpleNamespace(items=items[:limit], more=len(items) > limit, total=len(items), revision=REVISION + 1)


@pytest.mark.parametrize(
    ("scope", "matches", "limit", "pages"),
    [
        ("", None, 0, [("a/1 b/1 b/10 b/2 b/3 c/1", None)]),
        ("b/", None, 2, [("b/1 b/10", 2), ("b/2 b/3", None)]),
        ("b/1", None, 0, [("b/1", None)]),
        ("b/1", None, 1, [("b/1", None)]),
        ("b/1", lambda key: False, 1, [("", None)]),
        ("b", None, 1, [("", None)]),
        ("", lambda key: key.endswith("1"), 2, [("a/1 b/1", None), ("c/1", None)]),
        ("b/", lambda key: key != "b/10", 2, [("b/1 b/2", None), ("b/3", None)]),
    ],
)
async def test_pages_hold_each_selected_object_once_and_count_the_rest(monkeypatch, scope, matches, limit, pages):
    monkeypatch.setattr(read, "_PAGE", 4)
    endpoint = SimpleNamespace(
        cache=SimpleNamespace(prefix="/pods/", attributes=lambda entry: entry.key),
        codec=SimpleNamespace(body=lambda value, revision: value),
        store=SimpleNamespace(range=read_range),
    )
    selection = SimpleNamespace(scope=scope, matches=matches, has_selector=matches is not None)
    token = None
    for page in pages:
        start = Continue.decode(token).start if token else ""
        bodies, metadata = await read._from_store(endpoint, selection, REVISION, start, limit)
        assert (b" ".join(bodies).decode(), metadata.get("remainingItemCount")) == page
        token = metadata.get("continue")
    assert not token
