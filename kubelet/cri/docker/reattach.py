"""Reconnects sandboxes that have outlived their node's network namespace.

A kubelet in a container gets a new namespace at each start, while the engine keeps its pods running.
"""

import logging

from minik8s.kubelet.criapi import RuntimeServiceError
from minik8s.kubelet.network.namespaces import entered
from minik8s.kubelet.network.pods import PodNetwork, link_name
from minik8s.util.linux.rtnetlink import Rtnetlink

logger = logging.getLogger(__name__)


async def reattach(network: PodNetwork, sandbox: str, namespace: str) -> None:
    """Give a sandbox a new link with its old address, unless it has a link in this network namespace.

    Raises :class:`RuntimeServiceError` if that fails, or if the sandbox has no address.
    """
    if not network.addresses_of(sandbox):
        raise RuntimeServiceError("it has no address")
    try:
        with Rtnetlink() as node:
            if node.link(link_name(sandbox)) is not None:
                return
        with entered(namespace):
            inside = Rtnetlink()
        with inside:
            inside.delete_link("eth0")  # it lasts for as long as anything holds the node's previous namespace
    except OSError as error:
        raise RuntimeServiceError(f"cannot remove its old link: {error.strerror}") from error
    address = await network.attach(sandbox, namespace, [])  # the network has restored its hostPorts already
    logger.info("reattached sandbox %s at %s", sandbox[:12], address)
