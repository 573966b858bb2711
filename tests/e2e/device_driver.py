"""A complete third-party-style DRA driver for tests: it publishes a node's fake lamps and prepares them for pods.

``python -m tests.e2e.device_driver KUBECONFIG NODE KUBELET_ROOT LAMPS`` runs until it is killed.
"""

import asyncio
import sys
from pathlib import Path

from minik8s.kubeclient import ApiError, Client, Config
from tests.kubelet.cm.dra.driver import NAME, DeviceDriver


async def offer(client: Client, node: str, count: int) -> None:
    """Publish the ResourceSlice of the node's single pool."""
    lamps = [{"name": f"lamp-{number}", "attributes": {"watts": {"int": 40 + 20 * number}}} for number in range(count)]
    pool = {"name": node, "generation": 1, "resourceSliceCount": 1}
    body = {
        "apiVersion": "resource.k8s.io/v1",
        "kind": "ResourceSlice",
        "metadata": {"name": f"{node}-{NAME}"},
        "spec": {"driver": NAME, "nodeName": node, "pool": pool, "devices": lamps},
    }
    try:
        await client.resource("resource.k8s.io/v1", "resourceslices").create(body)
    except ApiError as error:
        if not error.already_exists:
            raise


async def main(kubeconfig: str, node: str, root: str, count: str) -> None:
    async with Client(Config.load(kubeconfig)) as client:
        driver = DeviceDriver(client, Path(root), Path("/var/run/cdi"))
        await driver.start()
        while not driver.told:  # the kubelet deletes the slices of unregistered drivers
            await asyncio.sleep(0.05)
        await offer(client, node, int(count))
        await asyncio.Event().wait()


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
