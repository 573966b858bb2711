"""Which stored values count as corrupt objects."""

from minik8s.apiserver.storage.store import _PROGRESS_KEY
from minik8s.cluster.operations.store.repair import corrupt_keys


def test_the_api_servers_own_marks_are_not_corrupt_objects():
    values = {f"/registry/{key}": b"{}" for key in (_PROGRESS_KEY, "pods/default/a")}
    assert corrupt_keys(values) == {"/registry/pods/default/a"}
