"""The shared state of one API server, built once at start and passed to the parts that need it."""

import asyncio
from dataclasses import dataclass, field
from typing import Protocol, cast

from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import Resource, lookup
from minik8s.apiserver.admission.chain import Chain
from minik8s.apiserver.authentication.authenticator import Authenticator
from minik8s.apiserver.authentication.serviceaccount import ServiceAccountTokens
from minik8s.apiserver.authorization import Authorizer
from minik8s.apiserver.cacher import Cacher, Change
from minik8s.apiserver.endpoint import Endpoint
from minik8s.apiserver.flowcontrol import FlowControl
from minik8s.apiserver.healthz import Health
from minik8s.apiserver.kubelet import Kubelets
from minik8s.apiserver.metrics import Metrics
from minik8s.apiserver.options import Options
from minik8s.apiserver.request import Request, RequestInfo
from minik8s.apiserver.response import Response, Stream
from minik8s.apiserver.storage import Store


class CustomResources(Protocol):
    """The interface of ``extensions.kinds.CustomKinds``, which serves custom resources, as the rest of the API server
    uses it.
    """

    def changed(self, change: Change | None) -> None:
        """Update the served custom resources after a change of one CRD. None means that any CRD may have changed."""

    def published(self, group: str = "") -> bytes:
        """Return the CRDs of an API group, or of all groups, as a JSON list; empty bytes if there are none."""

    async def settled(self, name: str = "") -> None:
        """Wait until the custom resources of the named CRD, or of all CRDs, are loaded into the watch cache."""


class Aggregation(Protocol):
    """The interface of ``aggregation.aggregator.Aggregator`` that routes and handlers use."""

    def serves_path(self, path: str) -> bool: ...
    async def serve(self, request: Request) -> Response | Stream | None: ...
    def groups(self) -> list[str]: ...
    def api_group(self, group: str) -> Object: ...
    def api_group_list(self) -> Object: ...
    def aggregated(self, group_names: list[str], version: str) -> Object: ...
    def documents(self) -> list[tuple[str, bytes]]: ...
    async def merged_openapi(self, own: bytes, *, protobuf: bool) -> bytes: ...
    def schemas(self) -> Object: ...


@dataclass
class Context:
    options: Options
    store: Store
    cacher: Cacher
    tokens: ServiceAccountTokens
    authenticator: Authenticator
    authorizer: Authorizer
    flows: FlowControl
    admission: Chain
    kubelets: Kubelets
    endpoints: dict[Resource, Endpoint] = field(default_factory=dict)
    metrics: Metrics = field(default_factory=Metrics)
    health: Health = field(default_factory=Health)
    informed: asyncio.Event = field(default_factory=asyncio.Event)
    """Set once the caches are synced and the default objects, such as roles and priority classes, exist. Requests wait
    for it, because any earlier response might be wrong.
    """

    custom: CustomResources | None = None
    """Set when the first CustomResourceDefinition appears."""
    aggregation: Aggregation = field(default=cast(Aggregation, None))
    """Set by ``build_context``: the aggregator is built from the rest of the context."""

    def is_aggregated(self, path: str) -> bool:
        """Return whether an aggregated API serves the path."""
        return self.aggregation.serves_path(path)

    async def resolve_resource(self, request: Request) -> Resource | None:
        """Look up a request's resource again after the caches have caught up with the store. Return the resource and
        update ``request.info``, or return None if it is still unknown.

        Call when the first lookup failed: the CRD may just have been created through another API server.
        """
        await self.cacher.consistent()
        stale = request.info
        fresh = RequestInfo(request.method, request.info.path)
        if self.custom is not None and fresh.resource is None:
            await self.custom.settled(f"{stale.plural}.{stale.group}")
            fresh = RequestInfo(request.method, stale.path)
        if fresh.resource is not None:
            fresh.verb = stale.verb
            request.info = fresh
        return fresh.resource

    def endpoint(self, group: str, plural: str, version: str = "v1") -> Endpoint:
        """Return the ``Endpoint`` of a built-in resource, which bundles its strategy, watch cache and store."""
        row = lookup(group, version, plural)
        assert row is not None, f"{plural} is a row of the resource table"
        return self.endpoints[row]

    @property
    def address(self) -> str:
        """Return the advertised ``host:port`` of this server."""
        return f"{self.options.advertise_address}:{self.options.secure_port}"
