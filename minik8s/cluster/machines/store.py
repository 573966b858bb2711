"""Manages etcd membership when the control plane spans several hosts.

A new member starts as a learner and is promoted once it has caught up, so a failed join cannot cost the cluster its
quorum.
"""

import asyncio
import contextlib
from typing import Any

from minik8s.cluster import ClusterError
from minik8s.cluster.planning.overrides import member_peer_url
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.kubeclient import ApiError, Client, Config, TransportError
from minik8s.util import wait
from minik8s.util.errors import error_text

_TIMEOUT = 60.0
#: A store refuses a new member until the others have been connected for some seconds.
_ADD_RETRIES = 29
_RETRY_SECONDS = 1.0


def client(home: Home, url: str) -> Client:
    """Return a client of the etcd member at ``url``, using the API server's client certificate."""
    certificate, key = (home.pki / f"apiserver-etcd-client.{suffix}" for suffix in ("crt", "key"))
    config = Config(url, (home.pki / "etcd/ca.crt").read_bytes(), certificate.read_bytes(), key.read_bytes())
    return Client(config, user_agent="mk8s-store")


async def _member_call(store: Client, verb: str, **request: Any) -> dict[str, Any]:
    return await store.json("POST", f"/v3/cluster/member/{verb}", body=request)


async def _list_members(store: Client) -> list[dict[str, Any]]:
    response = await _member_call(store, "list")
    return list(response["members"])


async def update_peer_urls(home: Home, spec: Spec, address: str) -> None:
    """Update the peer URLs of this host's etcd members to ``address``."""
    client_port = spec.port(f"{spec.members[0]}/client")
    async with client(home, f"https://127.0.0.1:{client_port}") as store:
        for member in await _list_members(store):
            if member["name"] not in spec.members:
                continue
            peer_urls = [member_peer_url(spec, address, member["name"])]
            if member["peerURLs"] != peer_urls:
                await _member_call(store, "update", ID=member["ID"], peerURLs=peer_urls)


async def _change(home: Home, store_url: str, verb: str, **request: Any) -> dict[str, Any]:
    """Change the membership, and raise ClusterError if the store refuses."""
    try:
        async with client(home, store_url) as store:
            return await _member_call(store, verb, **request)
    except (ApiError, TransportError) as error:
        raise ClusterError(
            f"cannot {verb} a store member through {store_url} ({error_text(error)}): a majority of "
            f"the members must be up, before and afterwards; see mk8s status --name {home.name}"
        ) from None


async def move(home: Home, store_url: str, member_id: str, peer_url: str) -> None:
    await _change(home, store_url, "update", ID=member_id, peerURLs=[peer_url])


async def expel(home: Home, store_url: str, member_id: str) -> None:
    await _change(home, store_url, "remove", ID=member_id)


async def _add(store: Client, peer_url: str, *, as_learner: bool) -> dict[str, Any]:
    for _ in range(_ADD_RETRIES):
        with contextlib.suppress(ApiError):
            return await _member_call(store, "add", peerURLs=[peer_url], isLearner=as_learner)
        await asyncio.sleep(_RETRY_SECONDS)
    return await _member_call(store, "add", peerURLs=[peer_url], isLearner=as_learner)


async def add(home: Home, store_url: str, peer_url: str) -> str:
    """Add an etcd learner at ``peer_url``, through the member at ``store_url``.

    Return the other members in the form of ``--initial-cluster``.
    """
    async with client(home, store_url) as store:
        for member in await _list_members(store):
            if member["peerURLs"] == [peer_url] and not member.get("name"):  # left by a join that never started it
                await _member_call(store, "remove", ID=member["ID"])
        response = await _add(store, peer_url, as_learner=True)
    entries = []
    for member in response["members"]:
        if member["peerURLs"] != [peer_url]:
            entries += [f"{member['name']}={url}" for url in member["peerURLs"]]
    return ",".join(entries)


async def promote(home: Home, store_url: str, peer_url: str) -> int:
    """Promote the learner at ``peer_url`` once it has caught up. Return the number of voting members."""
    async with client(home, store_url) as store:
        async for _ in wait.AsyncAttempts(_TIMEOUT, 0.2):
            with contextlib.suppress(ApiError, TransportError):
                members = await _list_members(store)
                [learner] = [member for member in members if member["peerURLs"] == [peer_url]]
                if not learner.get("isLearner"):
                    return sum(not member.get("isLearner") for member in members)
                await _member_call(store, "promote", ID=learner["ID"])
    raise ClusterError("the store's new member does not catch up with the others")


async def remove(home: Home, store_url: str, node: str, peer_url: str = "") -> None:
    """Remove a node's etcd member, if it has one. A member that never started has no name, and is found by
    ``peer_url``.
    """
    async with client(home, store_url) as store:
        for member in await _list_members(store):
            if member.get("name") == f"etcd-{node}" or member["peerURLs"] == [peer_url]:
                await _member_call(store, "remove", ID=member["ID"])


async def replace(home: Home, store_url: str, peer_url: str, *, as_learner: bool = False) -> dict[str, Any]:
    """Remove the member at ``peer_url``, add it under a new ID, and return its IDs and peers. Repeating this is safe.

    An emptied member that kept its ID could vote twice in one term.
    """
    try:
        await remove(home, store_url, "", peer_url)
        async with client(home, store_url) as store:
            response = await _add(store, peer_url, as_learner=as_learner)
    except (ApiError, TransportError) as error:
        raise ClusterError(
            f"cannot replace the member through {store_url}: {error}; that must be the client URL of a running "
            "member, and a majority of the members must be up"
        ) from None
    return {
        "member": int(response["member"]["ID"]),
        "cluster": int(response["header"]["cluster_id"]),
        "peers": {member["ID"]: member["peerURLs"] for member in response["members"]},
    }
