"""Manages etcd membership when the control plane spans several hosts.

A new member starts as a learner and is promoted once it has caught up, so a failed join cannot cost the cluster its
quorum.
"""

import asyncio
import contextlib
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from minik8s.cluster import ClusterError
from minik8s.cluster.home import Home
from minik8s.cluster.parts import STORE, Plan
from minik8s.cluster.plan import flags_of
from minik8s.cluster.spec import Spec

if TYPE_CHECKING:
    from minik8s.kubeclient import Client

_TIMEOUT = 60.0


def expose_members(plan: Plan, spec: Spec, address: str, known: str = "") -> None:
    """Change the flags of this host's etcd members in ``plan``, so that they listen on all addresses and advertise
    ``address``.

    ``known`` lists the existing members, in the form of ``--initial-cluster``.
    """
    before = [known] if known else []
    names = ",".join([*before, *(f"{m}=https://{address}:{spec.port(f'{m}/peer')}" for m in spec.members)])
    for number, process in enumerate(plan.processes):
        if process.tier == STORE:
            client, peer = (spec.port(f"{process.name}/{kind}") for kind in ("client", "peer"))
            flags = flags_of(
                listen_client_urls=f"https://0.0.0.0:{client}",
                advertise_client_urls=f"https://{address}:{client}",
                listen_peer_urls=f"https://0.0.0.0:{peer}",
                initial_advertise_peer_urls=f"https://{address}:{peer}",
                initial_cluster=names,
                initial_cluster_state="existing" if known else "new",
            )
            plan.processes[number] = replace(process, flags=(*process.flags, *flags))
    plan.certificates = [
        replace(request, sans=(*request.sans, address)) if request.name.startswith("etcd/") else request
        for request in plan.certificates
    ]


def client(home: Home, url: str) -> "Client":
    """Return a client of the etcd member at ``url``, using the API server's client certificate."""
    from minik8s.kubeclient import Client, Config

    certificate, key = (home.pki / f"apiserver-etcd-client.{suffix}" for suffix in ("crt", "key"))
    config = Config(url, (home.pki / "etcd/ca.crt").read_bytes(), certificate.read_bytes(), key.read_bytes())
    return Client(config, user_agent="mk8s-store")


async def _member_call(store: "Client", what: str, **request: Any) -> dict[str, Any]:
    return await store.json("POST", f"/v3/cluster/member/{what}", body=request)


async def update_peer_urls(home: Home, spec: Spec, address: str) -> None:
    """Update the peer URLs of this host's etcd members to ``address``."""
    async with client(home, f"https://127.0.0.1:{spec.port(f'{spec.members[0]}/client')}") as store:
        for member in (await _member_call(store, "list"))["members"]:
            name = member["name"]
            if name in spec.members and member["peerURLs"] != [url := f"https://{address}:{spec.port(f'{name}/peer')}"]:
                await _member_call(store, "update", ID=member["ID"], peerURLs=[url])


async def add(home: Home, store_url: str, peer_url: str) -> str:
    """Add an etcd learner at ``peer_url``, through the member at ``store_url``.

    Return the other members in the form of ``--initial-cluster``.
    """
    async with client(home, store_url) as store:
        answer = await _member_call(store, "add", peerURLs=[peer_url], isLearner=True)
    others = [m for m in answer["members"] if m["peerURLs"] != [peer_url]]
    return ",".join(f"{m['name']}={url}" for m in others for url in m["peerURLs"])


async def promote(home: Home, store_url: str, peer_url: str) -> int:
    """Promote the learner at ``peer_url`` once it has caught up. Return the number of voting members."""
    from minik8s.kubeclient import ApiError, TransportError

    async with client(home, store_url) as store:
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(_TIMEOUT):
                while True:
                    with contextlib.suppress(ApiError, TransportError):
                        members = (await _member_call(store, "list"))["members"]
                        [own] = [m for m in members if m["peerURLs"] == [peer_url]]
                        if not own.get("isLearner"):
                            return sum(not m.get("isLearner") for m in members)
                        await _member_call(store, "promote", ID=own["ID"])
                    await asyncio.sleep(0.2)
    raise ClusterError("the store's new member does not catch up with the others")


async def remove(home: Home, store_url: str, node: str, peer_url: str = "") -> None:
    """Remove a node's etcd member, if it has one. A member that never started has no name, and is found by
    ``peer_url``.
    """
    async with client(home, store_url) as store:
        for member in (await _member_call(store, "list"))["members"]:
            if member.get("name") == f"etcd-{node}" or member["peerURLs"] == [peer_url]:
                await _member_call(store, "remove", ID=member["ID"])
