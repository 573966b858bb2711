"""The limits of the readable revisions, each checked on both sides."""

import contextlib

import pytest

from minik8s.etcd_raft.mvcc import errors
from minik8s.etcd_raft.mvcc.backend import Backend
from minik8s.etcd_raft.mvcc.store import Store
from minik8s.etcd_raft.proto.kv_pb2 import KeyValue


@pytest.fixture
def store(tmp_path):
    """One key is written in revisions 2, 3, 5 and 6, and deleted in 4, where the history is compacted."""
    with contextlib.closing(Backend(tmp_path / "db", 1 << 24)) as backend:
        store = Store(backend)
        for revision in range(2, 7):
            with store.writing() as write:
                if revision == 4:
                    write.delete(b"key")
                else:
                    write.put(b"key", b"value", 0)
        store.compact(4)
        assert not store.compact_step()
        yield store


@pytest.mark.parametrize(("revision", "expected"), [(4, []), (5, [(5, 1)]), (6, [(6, 2)]), (0, [(6, 2)])])
@pytest.mark.parametrize("limit", [0, 1])
def test_reads_work_from_the_compacted_revision_to_the_current_one(store, revision, limit, expected):
    kvs = map(KeyValue.FromString, store.range(b"a", b"z", revision, limit).kvs)
    assert [(kv.mod_revision, kv.version) for kv in kvs] == expected


@pytest.mark.parametrize(
    ("method", "revision", "error"),
    [
        (Store.check_revision, 1, errors.COMPACTED),
        (Store.check_revision, 3, errors.COMPACTED),
        (Store.check_revision, 7, errors.FUTURE_REVISION),
        (Store.compact, 4, errors.COMPACTED),
        (Store.compact, 7, errors.FUTURE_REVISION),
    ],
)
def test_a_revision_just_outside_is_refused(store, method, revision, error):
    with pytest.raises(error):
        method(store, revision)


def test_compaction_keeps_a_deletion_at_its_revision_and_changes_exclude_their_end(store):
    assert [(revision, change.deleted) for revision, change in store.changes(0, 6)] == [(4, True), (5, False)]


@pytest.mark.parametrize("length", [1, 127, 128, 300])
def test_a_change_read_from_the_log_has_its_whole_key(store, length):
    key = b"k" * length
    with store.writing() as write:
        write.put(key, b"value", 0)
    assert [(revision, change.key) for revision, change in store.changes(7, 8)] == [(7, key)]
