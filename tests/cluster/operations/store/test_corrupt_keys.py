"""Which stored values count as corrupt objects."""

from minik8s.api import storekeys
from minik8s.apiserver.tracing.propagation import CONTEXT_KEY
from minik8s.apiserver.tracing.tracer import SETTINGS_KEY, SPANS_KEY
from minik8s.cluster.operations.store.repair import corrupt_keys
from minik8s.cluster.operations.store.snapshots import changes


def test_the_api_servers_own_marks_are_not_corrupt_objects():
    own_keys = [value for name, value in vars(storekeys).items() if name.isupper() and isinstance(value, str)]
    assert storekeys.PROGRESS_MARK in own_keys
    values = {f"/registry/{key}": b"{}" for key in (*own_keys, "pods/default/a")}
    assert corrupt_keys(values) == {"/registry/pods/default/a"}


def test_the_keys_of_tracing_are_neither_corrupt_nor_restored():
    values = {f"/registry/{key}": b"{}" for key in (SETTINGS_KEY, SPANS_KEY, CONTEXT_KEY)}
    assert not corrupt_keys(values)
    assert not any(changes(values, {}))
    assert not any(changes({}, {key: (value, 1) for key, value in values.items()}))
