"""Registers the health checks under upstream's names, which probes, load balancers and tests request.

Upstream has about thirty post-start hooks, each with a check. This server starts in two steps: it syncs the caches,
then creates the default objects. A hook's check passes once the step that does its work is done; hooks with no
counterpart here are omitted.
"""

import logging

from minik8s.apimachinery.errors import StatusError
from minik8s.apiserver.context import Context

_CACHES_READ = (
    "start-apiserver-admission-initializer", "generic-apiserver-start-informers", "max-in-flight-filter",
    "storage-object-count-tracker-hook", "start-apiextensions-informers", "start-apiextensions-controllers",
    "crd-informer-synced",
)  # fmt: skip
_CLUSTER_MADE = (
    "start-system-namespaces-controller", "start-cluster-authentication-info-controller",
    "start-service-ip-repair-controllers", "rbac/bootstrap-roles", "scheduling/bootstrap-system-priority-classes",
    "bootstrap-controller", "start-kubernetes-service-cidr-controller",
)  # fmt: skip
_GROUPS_SERVED = (
    "start-kube-aggregator-informers", "apiservice-status-local-available-controller",
    "apiservice-registration-controller", "apiservice-discovery-controller", "kube-apiserver-autoregistration",
)  # fmt: skip
_SCHEMAS_SERVED = ("apiservice-openapi-controller", "apiservice-openapiv3-controller")


def add(context: Context) -> None:
    """Register all health checks, in the order of the verbose output."""
    health = context.health
    cacher = context.cacher

    async def ping() -> str | None:
        return None

    async def caches() -> str | None:
        return cacher.behind

    async def made() -> str | None:
        return None if context.informed.is_set() else "the default objects are still being created"

    async def etcd() -> str | None:
        try:
            await context.store.revision(timeout=2.0)
        except StatusError as error:
            return error.message
        return None

    health.add("ping", ping)
    health.add("log", _log)
    health.add("etcd", etcd)
    health.add("etcd-readiness", etcd, ready_only=True)
    health.add("informer-sync", caches, ready_only=True)
    for names, check in ((_CACHES_READ, caches), (_CLUSTER_MADE, made), (_GROUPS_SERVED, caches)):
        for name in names:
            health.add(f"poststarthook/{name}", check)
    health.add("autoregister-completion", caches)
    for name in _SCHEMAS_SERVED:
        health.add(f"poststarthook/{name}", caches)


async def _log() -> str | None:
    """Check that the log can be flushed; return the error if not."""
    try:
        for handler in logging.getLogger().handlers:
            handler.flush()
    except OSError as error:
        return f"logging blocked: {error}"
    return None
