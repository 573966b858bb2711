"""Which stored values count as corrupt objects."""

from minik8s.api import storekeys
from minik8s.cluster.operations.store.repair import corrupt_keys


def test_the_api_servers_own_marks_are_not_corrupt_objects():
    own_keys = [value for name, value in vars(storekeys).items() if name.isupper() and isinstance(value, str)]
    assert storekeys.PROGRESS_MARK in own_keys
    values = {f"/registry/{key}": b"{}" for key in (*own_keys, "pods/default/a")}
    assert corrupt_keys(values) == {"/registry/pods/default/a"}
