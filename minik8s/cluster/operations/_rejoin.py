"""Replaces a member of a store that spans machines, as etcd's manual does: remove it, and add it under a new ID.

An emptied member that kept its ID could vote twice in one term.
"""

import asyncio
from typing import TYPE_CHECKING, Any

from minik8s.cluster import ClusterError
from minik8s.cluster.machines import store
from minik8s.cluster.state.home import Home

if TYPE_CHECKING:
    from minik8s.kubeclient import Client

#: A store refuses a new member until the others have been connected for some seconds.
_ADD_ATTEMPTS = 30
_RETRY_SECONDS = 1.0


async def new_identity(home: Home, client_url: str, peer_url: str) -> dict[str, Any]:
    """Replace the member at ``peer_url`` through the one at ``client_url``. Return the new one's IDs and peers.

    Repeating this after a failure is safe.
    """
    from minik8s.kubeclient import ApiError, TransportError

    try:
        async with store.client(home, client_url) as client:
            for member in (await client.json("POST", "/v3/cluster/member/list", body={}))["members"]:
                if member["peerURLs"] == [peer_url]:
                    await client.json("POST", "/v3/cluster/member/remove", body={"ID": member["ID"]})
            response = await _add(client, peer_url)
    except (ApiError, TransportError) as error:
        raise ClusterError(
            f"cannot replace the member through {client_url}: {error}; that must be the client URL of a running "
            "member, and a majority of the members must be up"
        ) from None
    return {
        "member": int(response["member"]["ID"]),
        "cluster": int(response["header"]["cluster_id"]),
        "peers": {member["ID"]: member["peerURLs"] for member in response["members"]},
    }


async def _add(client: "Client", peer_url: str) -> dict[str, Any]:
    from minik8s.kubeclient import ApiError

    attempts = 0
    while True:
        try:
            return await client.json("POST", "/v3/cluster/member/add", body={"peerURLs": [peer_url]})
        except ApiError:
            attempts += 1
            if attempts == _ADD_ATTEMPTS:
                raise
        await asyncio.sleep(_RETRY_SECONDS)
