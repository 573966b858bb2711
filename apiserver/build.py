"""Builds an API server's parts from its options and wires them together."""

from pathlib import Path
from typing import Any

from minik8s.apimachinery.resources import RESOURCES, lookup
from minik8s.apiserver.admission.chain import Chain
from minik8s.apiserver.admission.plugins import plugins
from minik8s.apiserver.aggregation.aggregator import Aggregator
from minik8s.apiserver.allocators import ServiceAllocator
from minik8s.apiserver.authentication.authenticator import Authenticator
from minik8s.apiserver.authentication.optional import anonymous_access, optional_authenticators
from minik8s.apiserver.authentication.requestheader import FrontProxy
from minik8s.apiserver.authentication.serviceaccount import ServiceAccountTokens
from minik8s.apiserver.authorization import Authorizer
from minik8s.apiserver.authorization.webhook import AuthorizationWebhook
from minik8s.apiserver.cacher import Cacher, Change
from minik8s.apiserver.context import Context
from minik8s.apiserver.endpoint import Endpoint
from minik8s.apiserver.flowcontrol import FlowControl
from minik8s.apiserver.kubelet import Kubelets
from minik8s.apiserver.options import Options
from minik8s.apiserver.registry import CONVERSIONS, STRATEGIES, Strategy, unattended
from minik8s.apiserver.registry.core.service import ServiceStrategy
from minik8s.apiserver.serving import checks
from minik8s.apiserver.storage import Store
from minik8s.componentbase.tokenkeys import Keys
from minik8s.etcd_raft.client import EtcdClient


def build_context(options: Options) -> Context:
    """Build all parts without starting any. Raises OSError or ValueError for an unusable option."""
    client = EtcdClient(
        list(options.etcd_servers),
        ca=options.etcd_cafile or None,
        cert=options.etcd_certfile or None,
        key=options.etcd_keyfile or None,
        cluster_id_file=Path(options.etcd_cluster_id_file) if options.etcd_cluster_id_file else None,
    )
    store = _build_store(client, options)
    # Storage versions come first, so that the cache of a kind with several versions holds the stored one.
    stored = sorted((r for r in RESOURCES if r.stored), key=lambda r: r.stored_api_version != r.api_version)
    cacher = Cacher(store, [(r, STRATEGIES[r].selectable_fields) for r in stored])
    tokens = ServiceAccountTokens(
        options.service_account_issuers,
        Keys(options.service_account_signing_key_file, options.service_account_key_files),
        cacher,
        audiences=options.api_audiences,
        extend=options.service_account_extend_token_expiration,
        most_seconds=options.service_account_max_token_expiration,
    )
    token_authenticators = optional_authenticators(options, cacher)
    limits = (options.max_requests_inflight, options.max_mutating_requests_inflight)
    context = Context(
        options=options,
        store=store,
        cacher=cacher,
        tokens=tokens,
        authenticator=Authenticator(
            options.token_auth_file,
            tokens,
            _front_proxy(options),
            token_authenticators,
            anonymous=anonymous_access(options, token_authenticators),
        ),
        authorizer=Authorizer(options.authorization_modes, cacher, _authorization_webhook(options)),
        flows=FlowControl(cacher, sum(limits) if all(limits) else 0, options.request_timeout),
        admission=Chain([]),
        kubelets=Kubelets(options),
    )
    cacher.outbox.has_writers = lambda: context.metrics.inflight["mutating"] > 0
    for resource in stored:
        converter = CONVERSIONS.get(resource)
        context.endpoints[resource] = Endpoint(resource, STRATEGIES[resource], cacher, store, converter)
    context.admission = Chain(plugins(context))
    _add_service_allocator(context)
    _add_unattended_warnings(context)
    _add_extensions(context)
    _add_metrics(context)
    checks.add(context)
    _watch_encryption_config(context)
    return context


def _build_store(client: EtcdClient, options: Options) -> Store:
    if not options.encryption_provider_config:
        return Store(client, options.etcd_prefix)
    from minik8s.apiserver.encryption.store import EncryptedStore  # noqa: PLC0415

    return EncryptedStore.from_file(client, options.etcd_prefix, options.encryption_provider_config)


def _watch_encryption_config(context: Context) -> None:
    """Add the KMS health check, and reload the encryption configuration if the flags ask for it."""
    if not context.options.encryption_provider_config:
        return
    from minik8s.apiserver.encryption.store import EncryptedStore  # noqa: PLC0415

    store = context.store
    reload = context.options.encryption_provider_config_automatic_reload
    assert isinstance(store, EncryptedStore), "there is a configuration"
    if store.plugins or reload:
        context.health.add("kms-providers", store.healthy)
    if reload:
        store.start_reloading(context.options.encryption_provider_config)


def _add_unattended_warnings(context: Context) -> None:
    """Make the creation of an object return a warning if no controller in this cluster acts on its kind.
    ``unattended.TABLE`` lists those kinds.
    """
    unenforced = () if context.options.network_policies_enforced else (unattended.NETWORK_POLICIES,)
    for row in (*unattended.TABLE, *unenforced):
        evidence = context.endpoint(row.group, row.unless).cache if row.unless else ()
        for resource, endpoint in context.endpoints.items():
            if (resource.group, resource.plural) == (row.group, row.plural):
                endpoint.warnings = unattended.warnings(row, endpoint.strategy, evidence)


def _front_proxy(options: Options) -> FrontProxy | None:
    if not options.requestheader_client_ca_file:
        return None
    return FrontProxy(options)


def _authorization_webhook(options: Options) -> AuthorizationWebhook | None:
    if "Webhook" not in options.authorization_modes:
        return None
    return AuthorizationWebhook(options)


def _add_service_allocator(context: Context) -> None:
    services = lookup("", "v1", "services")
    addresses = lookup("networking.k8s.io", "v1", "ipaddresses")
    service_cidrs = lookup("networking.k8s.io", "v1", "servicecidrs")
    assert service_cidrs is not None, "servicecidrs are a row of the resource table"
    assert services is not None, "services are a row of the resource table"
    assert addresses is not None, "ipaddresses are a row of the resource table"
    options = context.options
    allocator = ServiceAllocator(
        services,
        options.service_cluster_ip_range,
        options.service_node_port_range,
        context.cacher.cache(addresses),
        context.store,
        context.cacher.cache(service_cidrs),
    )
    endpoint = context.endpoints[services]
    endpoint.allocate = allocator.allocate
    endpoint.release = allocator.release
    strategy: Strategy[Any] = ServiceStrategy(services, allocator.families)
    endpoint.strategy = strategy


def _add_extensions(context: Context) -> None:
    """Set up custom resources and API aggregation. The CRD code is imported when the first definition appears."""
    definitions = context.endpoint("apiextensions.k8s.io", "customresourcedefinitions").cache

    def changed(change: Change | None) -> None:
        if context.custom is None and len(definitions):
            from minik8s.apiserver.extensions.kinds import CustomKinds  # noqa: PLC0415

            context.custom = CustomKinds(context)
        if context.custom is not None:
            context.custom.changed(change)

    definitions.listeners.append(changed)
    aggregator = Aggregator(context)
    context.aggregation = aggregator
    context.metrics.collectors["aggregation"] = aggregator.availability


def _add_metrics(context: Context) -> None:
    cacher = context.cacher
    metrics = context.metrics
    metrics.collectors["flowcontrol"] = context.flows.collector
    metrics.collectors["authentication"] = context.authenticator

    def objects() -> list[tuple[str, int]]:
        return [(cache.resource.group_resource, len(cache)) for cache in cacher.caches.values()]

    metrics.objects = objects
    metrics.watchers = lambda: [(cache.resource.group_resource, cache.watchers) for cache in cacher.caches.values()]
