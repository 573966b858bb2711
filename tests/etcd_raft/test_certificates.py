"""Authentication by client certificate, and the initial corruption check."""

import asyncio
from pathlib import Path

import pytest

from minik8s.etcd_raft.mvcc.backend import Backend
from minik8s.etcd_raft.proto.kv_pb2 import KeyValue
from minik8s.etcd_raft.server.apply import State
from tests.etcd_raft import etcdctl
from tests.etcd_raft.authority import Authority
from tests.etcd_raft.processes import ClusterProcesses, answers, real_etcd
from tests.waiting import eventually_async

# Whose certificate, and the command.
COMMANDS = [
    ("root", "put app/1 x"), ("root", "put other x"),
    ("root", "user add root --no-password"), ("root", "user add ann --no-password"), ("root", "user grant-role root root"),
    ("root", "role add reader"), ("root", "role grant-permission reader --prefix=true read app/"),
    ("root", "user grant-role ann reader"), ("root", "auth enable"),
    ("root", "get other"), ("root", "user list"), ("ann", "get app/1"), ("ann", "get other"), ("ann", "put app/1 y"),
    ("ann", "user list"), ("ann", "user get ann"), ("ann", "watch other"), ("ann", "endpoint health"), ("ann", "defrag"),
    ("stranger", "get app/1"), ("stranger", "user list"), ("stranger", "member list"), ("stranger", "defrag"),
    ("root", "compaction 2"), ("root", "auth disable"), ("stranger", "get app/1"),
]  # fmt: skip


@pytest.mark.binary("etcdctl")
@pytest.mark.binary("etcd")
async def test_client_certificate_common_name_identifies_the_user(tmp_path: Path) -> None:
    etcd = real_etcd()
    if etcd is None:
        pytest.skip("needs the executable etcd")
    authority = Authority(tmp_path, "ca")
    cert, key = authority.issue("member")
    people = {name: authority.issue(name) for name in ("root", "ann", "stranger")}
    flags = [
        "--log-level=error",
        f"--cert-file={cert}",
        f"--key-file={key}",
        f"--trusted-ca-file={authority.ca}",
        "--client-cert-auth",
    ]
    ctl = etcdctl.binaries()["3.5"]

    async def play(name: str, binary: str | None) -> list[str]:
        folder = tmp_path / name
        folder.mkdir()
        store = ClusterProcesses(folder, 1, flags, binary)
        (member,) = store.members
        member.url = member.url.replace("http:", "https:")
        store.start()

        async def run(person: str, line: str) -> etcdctl.Result:
            shown = f"--cacert={authority.ca} --cert={people[person][0]} --key={people[person][1]}"
            return await etcdctl.run(ctl, store, f"{shown} {line}")

        async def serves() -> bool:
            return (await run("root", "get x")).code == 0

        try:
            await eventually_async(serves, f"{name} serves")
            return [f"{who}: {line}\n{etcdctl.masked(str(await run(who, line)))}" for who, line in COMMANDS]
        finally:
            store.close()

    ours, theirs = await asyncio.gather(play("ours", None), play("etcd", etcd))
    assert ours == theirs


async def test_member_with_corrupt_keys_refuses_to_start(tmp_path: Path) -> None:
    cluster = ClusterProcesses(tmp_path, 3, ["--log-level=info", "--experimental-initial-corrupt-check=true"])
    cluster.start()
    try:
        await cluster.ready()
        async with cluster.client() as client:
            for number in range(10):
                await client.put(b"k%d" % number, b"value")
        await cluster.ready()  # a linearizable read at each member: all have the keys
        spoilt, healthy = cluster.members[0], cluster.members[1]
        assert spoilt.stop() == 0
        assert healthy.stop() == 0
        _spoil(spoilt.folder / "member" / "snap" / "db")
        healthy.start()
        await answers(healthy)  # otherwise it might detect the mismatch itself and exit too
        spoilt.start()
        assert spoilt.process is not None
        code = await asyncio.to_thread(spoilt.process.wait, 20)
        spoilt.process = None
        assert code == 1
        assert "found data inconsistency with peers" in spoilt.log.read_text()
        await cluster.ready()
        assert "corruption check passed" in healthy.log.read_text()
    finally:
        cluster.close()


def _spoil(db: Path) -> None:
    """Corrupt one key's value in a database file."""
    state = State(Backend(db, 2 << 30))
    backend = state.backend
    place = state.store.index.get_raw(b"k5")
    assert place is not None
    raw = backend.txn.get(place[:12], db=backend.log)
    good = KeyValue.FromString(raw[13:])
    bad = KeyValue(
        key=good.key, create_revision=good.create_revision, mod_revision=good.mod_revision, version=1, value=b"VALUE"
    )
    assert raw.endswith(good.SerializeToString())
    backend.txn.put(place[:12], raw[:13] + bad.SerializeToString(), db=backend.log)
    state.commit()
    backend.close()
