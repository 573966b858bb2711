"""0.2.0 let kubelets read all Nodes. Our API server takes that right away itself; upstream's does not."""

import asyncio

from minik8s.api import podnetworks
from minik8s.cluster import ClusterError
from minik8s.cluster.planning.upstream import selection
from minik8s.cluster.progress import Progress
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Creator
from minik8s.kubeclient import ApiError, Client, Config, TransportError


def is_needed(home: Home, stored: Spec | None) -> bool:
    if stored is None or not isinstance(stored.role, Creator):
        return False
    return any(selection.program_of(stored, name) for name in stored.api_names)


def run(home: Home, stored: Spec | None, progress: Progress) -> None:
    async def connect_and_retire() -> None:
        async with Client(Config.load(str(home.own_kubeconfig)), user_agent="mk8s-up") as client:
            await retire(client)

    try:
        asyncio.run(connect_and_retire())
    except (ApiError, TransportError) as error:
        raise ClusterError(f"cannot delete the ClusterRoleBinding {podnetworks.FORMER_BINDING}: {error}") from None


async def retire(client: Client) -> None:
    """Delete the binding, unless the user has edited it."""
    bindings = client.resource("rbac.authorization.k8s.io/v1", "clusterrolebindings")
    found = (await bindings.list(field_selector=f"metadata.name={podnetworks.FORMER_BINDING}"))["items"]
    if any(map(podnetworks.is_default_binding, found)):
        await bindings.delete(podnetworks.FORMER_BINDING)
