"""Who may do what with authentication enabled, by the rules of etcd 3.5.33. The etcd on the PATH is too old to ask."""

import base64
import json

import httpx
import pytest

from minik8s.etcd_raft.client import EtcdError
from minik8s.etcd_raft.mvcc.backend import Backend
from minik8s.etcd_raft.proto import rpc_pb2 as pb
from minik8s.etcd_raft.proto.internal_pb2 import Request
from minik8s.etcd_raft.raft.messages import Entry
from minik8s.etcd_raft.server.apply import Applier, State
from tests.etcd_raft.processes import ClusterProcesses
from tests.waiting import eventually

# The leases: with a key of root's, with a key that ann may only read, with a key of ann's, and two without keys.
SECRET, READABLE, ANNS, EMPTY, SPARE = range(1, 6)
ANONYMOUS = "etcdserver: user name is empty"
DENIED = "etcdserver: permission denied"
OK = ""


def b64(text):
    return base64.b64encode(text.encode()).decode()


def put(key, lease=0, **fields):
    return {"key": b64(key), "lease": lease, **fields}


def grant(role, kind, key, end):
    return {"name": role, "perm": {"permType": kind, "key": b64(key), "range_end": b64(end)}}


class Store:
    def __init__(self, processes, http):
        self.processes = processes
        self.http = http

    def send(self, path, body, token=""):
        response = self.http.post(f"/v3/{path}", json=body, headers={"authorization": token} if token else {})
        return json.loads(response.text.splitlines()[0])

    def refusal(self, path, body, token=""):
        error = self.send(path, body, token).get("error", OK)
        return error["message"] if isinstance(error, dict) else error

    def token(self, name):
        return self.send("auth/authenticate", {"name": name, "password": "pw"})["token"]


@pytest.fixture(scope="module")
def store(tmp_path_factory):
    processes = ClusterProcesses(tmp_path_factory.mktemp("access"), 1, ["--log-level=warn"])
    processes.start()
    steps = [("lease/grant", {"ID": lease, "TTL": 3600}) for lease in (SECRET, READABLE, ANNS, EMPTY, SPARE)]
    steps += [("kv/put", body) for body in (put("root/a", SECRET), put("read/a", READABLE), put("ann/a", ANNS))]
    for name in ("root", "ann", "bob"):
        steps += [("auth/user/add", {"name": name, "password": "pw"}), ("auth/role/add", {"name": name})]
        steps += [("auth/user/grant", {"user": name, "role": name})]
    steps += [
        ("auth/role/grant", grant("ann", "READWRITE", "ann/", "ann0")),
        ("auth/role/grant", grant("ann", "READ", "read/", "read0")),
        ("auth/role/grant", grant("ann", "WRITE", "write/", "write0")),
        ("auth/role/grant", grant("bob", "READ", "bob", "")),
        ("auth/enable", {}),
    ]
    try:
        with httpx.Client(base_url=processes.urls[0], timeout=120, trust_env=False) as http:
            store = Store(processes, http)
            eventually(lambda: not store.refusal("kv/put", put("up")), "it serves", ignoring=httpx.TransportError)
            assert [path for path, body in steps if store.refusal(path, body)] == []
            yield store
    finally:
        processes.close()


def nested(operation):
    return {"failure": [{"request_txn": {"success": [operation]}}]}


#: A request, and how ann's is answered. Nobody's is always refused.
RULES = [
    ("kv/put", put("ann/b", ANNS), OK),
    ("kv/put", put("ann/b", SECRET), DENIED),
    ("kv/put", put("ann/b", READABLE), DENIED),
    ("kv/put", put("write/a", prev_kv=True), DENIED),
    ("kv/txn", {"success": [{"request_put": put("ann/b", ANNS)}]}, OK),
    ("kv/txn", {"success": [{"request_put": put("ann/b", SECRET)}]}, DENIED),
    ("kv/txn", nested({"request_put": put("ann/b", SECRET)}), DENIED),
    ("kv/txn", nested({"request_put": put("write/a", prev_kv=True)}), DENIED),
    ("kv/txn", nested({"request_range": {"key": b64("root/a")}}), DENIED),
    ("kv/txn", nested({"request_delete_range": {"key": b64("write/a"), "prev_kv": True}}), DENIED),
    ("kv/compaction", {"revision": 2}, DENIED),
    ("lease/grant", {"TTL": 60}, OK),
    ("lease/leases", {}, DENIED),
    ("lease/keepalive", {"ID": ANNS}, OK),
    ("lease/keepalive", {"ID": EMPTY}, OK),
    ("lease/keepalive", {"ID": READABLE}, DENIED),
    ("lease/timetolive", {"ID": SECRET}, OK),
    ("lease/timetolive", {"ID": SECRET, "keys": True}, DENIED),
    ("lease/timetolive", {"ID": READABLE, "keys": True}, OK),
    ("lease/revoke", {"ID": SPARE}, OK),
    ("lease/revoke", {"ID": READABLE}, DENIED),
    ("lock/lock", {"name": b64("ann/lock")}, OK),
    ("lock/lock", {"name": b64("ann/other"), "lease": SECRET}, DENIED),
    ("cluster/member/list", {}, OK),
    ("cluster/member/remove", {"ID": 1}, DENIED),
    ("maintenance/status", {}, OK),
    ("maintenance/alarm", {"action": "GET"}, OK),
    ("maintenance/alarm", {"action": "ACTIVATE", "alarm": "NOSPACE"}, DENIED),
    ("maintenance/transfer-leadership", {"targetID": 1}, DENIED),
    ("auth/user/get", {"name": "ann"}, OK),
    ("auth/user/get", {"name": ""}, DENIED),
    ("auth/user/changepw", {"name": "ann", "password": "new"}, DENIED),
    ("auth/role/get", {"role": "bob"}, DENIED),
    ("auth/role/list", {}, DENIED),
]


@pytest.mark.parametrize(("path", "body", "for_ann"), RULES)
def test_request_needs_a_user_and_permission_on_the_keys_of_its_lease(store, path, body, for_ann):
    assert store.refusal(path, body) == ANONYMOUS
    assert store.refusal(path, body, store.token("ann")) == for_ann


def test_root_may_compact_and_use_any_lease(store):
    root = store.token("root")
    requests = {"kv/compaction": {"revision": 2}, "lease/leases": {}, "lease/keepalive": {"ID": READABLE}}
    assert [path for path, body in requests.items() if store.refusal(path, body, f"Bearer {root}")] == []


@pytest.mark.parametrize(("key", "end"), [("", ""), ("", "a"), ("b", "a"), ("a", "a")])
def test_permission_without_a_key_or_with_an_empty_range_is_refused(store, key, end):
    refusal = store.refusal("auth/role/grant", grant("bob", "READ", key, end), store.token("root"))
    assert refusal == "etcdserver: invalid auth management"


def test_token_that_is_not_ascii_is_invalid(store):
    forged = store.token("ann").encode() + "é".encode()
    assert store.refusal("lease/leases", {}, forged) == "etcdserver: invalid auth token"


async def test_watch_needs_permission_on_its_whole_range_and_a_token_that_is_still_valid(store):
    async with store.processes.client() as client:
        stream = await client.connection.stream("/etcdserverpb.Watch/Watch", (("token", store.token("bob")),))

        async def is_refused(end=b""):
            await stream.send(pb.WatchRequest(create_request={"key": b"bob", "range_end": end}).SerializeToString())
            return pb.WatchResponse.FromString(await stream.receive()).canceled

        assert not await is_refused()
        assert await is_refused(b"\0")
        assert not store.refusal("auth/user/changepw", {"name": "bob", "password": "new"}, store.token("root"))
        assert await is_refused()


async def test_client_without_credentials_is_told_so(store):
    async with store.processes.client() as client:
        with pytest.raises(EtcdError, match="user name is empty"):
            await client.status()


def test_entries_that_an_earlier_release_accepted_replay_to_the_same_state(tmp_path):
    state = State(Backend(tmp_path / "db", 1 << 24))
    applier = Applier(state)
    setup = [
        {"user_add": {"name": "root"}},
        {"user_grant_role": {"user": "root", "role": "root"}},
        {"user_add": {"name": "ann"}},
        {"role_add": {"name": "ann"}},
        {"user_grant_role": {"user": "ann", "role": "ann"}},
        {"role_grant_permission": {"name": "ann", "perm": {"permType": "WRITE", "key": b"ann"}}},
        {"role_grant_permission": {"name": "ann", "perm": {"key": b"b", "range_end": b"a"}}},
        {"auth_enable": {"secret": b"secret"}},
    ]
    now_refused = [
        {"lease_grant": {"ID": 1, "TTL": 60}},
        {"username": "root", "put": {"key": b"root", "lease": 1}},
        {"username": "ann", "put": {"key": b"ann", "lease": 1}},
        {"compaction": {"revision": 2}},
    ]
    try:
        for index, fields in enumerate([*setup, *now_refused], 1):
            data = Request(auth_revision=state.auth.revision, **fields).SerializeToString()
            _, result = applier.apply_request(Entry(index=index, term=1, data=data))
            assert result.error is None, fields
        assert set(state.lessor.leases[1].keys) == {b"root", b"ann"}
    finally:
        state.backend.close()
