"""Registers the health checks under upstream's names, which probes, load balancers and tests request.

Upstream has about thirty post-start hooks, each with a check. This server starts in two steps: it syncs the caches,
then creates the default objects. A hook's check passes once the step that does its work is done; hooks with no
counterpart here are omitted.
"""

import logging

from minik8s.apimachinery.errors import StatusError
from minik8s.apiserver.context import Context

_HOOKS_AFTER_CACHE_SYNC = (
    "start-apiserver-admission-initializer", "generic-apiserver-start-informers", "max-in-flight-filter",
    "storage-object-count-tracker-hook", "start-apiextensions-informers", "start-apiextensions-controllers",
    "crd-informer-synced", "storage-readiness",
)  # fmt: skip
_HOOKS_AFTER_BOOTSTRAP = (
    "start-system-namespaces-controller", "start-cluster-authentication-info-controller",
    "start-service-ip-repair-controllers", "rbac/bootstrap-roles", "scheduling/bootstrap-system-priority-classes",
    "bootstrap-controller", "start-kubernetes-service-cidr-controller",
)  # fmt: skip
_AGGREGATOR_HOOKS = (
    "start-kube-aggregator-informers", "apiservice-status-local-available-controller",
    "apiservice-status-remote-available-controller", "apiservice-registration-controller",
    "apiservice-discovery-controller", "kube-apiserver-autoregistration",
)  # fmt: skip
_OPENAPI_HOOKS = ("apiservice-openapi-controller", "apiservice-openapiv3-controller")


def add(context: Context) -> None:
    """Register all health checks, in the order of the verbose output."""
    health = context.health
    cacher = context.cacher

    async def ping() -> str | None:
        return None

    async def caches_synced() -> str | None:
        return cacher.behind

    async def bootstrapped() -> str | None:
        return None if context.informed.is_set() else "the default objects are still being created"

    async def etcd() -> str | None:
        try:
            await context.store.revision(timeout=2.0)
        except StatusError as error:
            return error.message
        return None

    health.add("ping", ping)
    health.add("log", _check_log)
    health.add("etcd", etcd)
    health.add("etcd-readiness", etcd, ready_only=True)
    health.add("informer-sync", caches_synced, ready_only=True)
    for names, check in (
        (_HOOKS_AFTER_CACHE_SYNC, caches_synced),
        (_HOOKS_AFTER_BOOTSTRAP, bootstrapped),
        (_AGGREGATOR_HOOKS, caches_synced),
    ):
        for name in names:
            health.add(f"poststarthook/{name}", check)
    health.add("autoregister-completion", caches_synced)
    for name in _OPENAPI_HOOKS:
        health.add(f"poststarthook/{name}", caches_synced)


async def _check_log() -> str | None:
    """Check that the log can be flushed; return the error if not."""
    try:
        for handler in logging.getLogger().handlers:
            handler.flush()
    except OSError as error:
        return f"logging blocked: {error}"
    return None
