"""The store's comparison of a value with the stored one, which decides whether an unchanged object is rewritten."""

from unittest.mock import AsyncMock, Mock

import pytest

from minik8s.apiserver.storage.store import Store


@pytest.mark.parametrize(
    ("stored", "is_held"), [(b'{"b": 2, "a": 1}', True), (b'{"a":1,"b":2,"pruned":3}', False), (None, False)]
)
async def test_a_value_is_held_if_the_stored_json_equals_it(monkeypatch, stored, is_held):
    monkeypatch.setattr(Store, "get", AsyncMock(return_value=stored and Mock(value=stored)))
    assert await Store(Mock()).holds("widgets/one", b'{"a":1,"b":2}') == is_held
