"""Deletes the binding by which 0.2.0 let every kubelet read all Nodes, once no kubelet depends on it."""

import asyncio
import logging

from minik8s.api import podnetworks
from minik8s.apimachinery.errors import StatusError
from minik8s.apiserver.authorization.rbac import GROUP
from minik8s.apiserver.context import Context
from minik8s.apiserver.storage.store import RevisionConflict
from minik8s.etcd_raft.client import EtcdError

log = logging.getLogger(__name__)

_PERIOD = 10.0


async def run(context: Context) -> None:
    """Check periodically, until cancelled: an API server of 0.2.0 creates the binding again whenever it starts."""
    while True:
        try:
            await retire(context)
        except (StatusError, EtcdError, RevisionConflict) as error:
            log.warning("cannot delete the ClusterRoleBinding %s yet: %s", podnetworks.FORMER_BINDING, error)
        await asyncio.sleep(_PERIOD)


async def retire(context: Context) -> None:
    """Delete the binding if it is obsolete."""
    bindings = context.endpoint(GROUP, "clusterrolebindings")
    key = bindings.key("", podnetworks.FORMER_BINDING)
    entry = bindings.cache.get(key)
    if entry is None or not podnetworks.is_default_binding(bindings.decode_entry(entry)):
        return
    nodes = context.endpoint("", "nodes")
    if not any(podnetworks.needs_former_binding(nodes.decode_entry(node)) for node in nodes.cache.entries()):
        await bindings.store.delete(bindings.storage_key(key), entry.revision)
        log.info("deleted the ClusterRoleBinding %s, which no kubelet needs any more", podnetworks.FORMER_BINDING)
