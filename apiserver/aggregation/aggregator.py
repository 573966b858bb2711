"""Routes requests to extension API servers, and merges their discovery and OpenAPI with this server's.

Most clusters have no extension server, so the code for one is imported when the first appears.
"""

from typing import Any

from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import served
from minik8s.apiserver.aggregation import priorities, proxy
from minik8s.apiserver.aggregation.metrics import AvailabilityCollector
from minik8s.apiserver.aggregation.openapi import MergedSpecCache
from minik8s.apiserver.aggregation.priorities import Priority
from minik8s.apiserver.aggregation.provider import Provider
from minik8s.apiserver.authentication.requestheader import names_of
from minik8s.apiserver.cacher import Change
from minik8s.apiserver.context import Context
from minik8s.apiserver.discovery import documents
from minik8s.apiserver.request import Request
from minik8s.apiserver.response import Response, Stream
from minik8s.apiserver.usage.api import ResourceMetricsApi

#: APIs that this server implements itself unless an APIService of that name points to a Service.
_BUILT_IN_PROVIDERS = {f"{ResourceMetricsApi.version}.{ResourceMetricsApi.group}": ResourceMetricsApi}


class Aggregator:
    """Routes requests to extension API servers and merges their discovery with this server's.

    It keeps one ``Provider``, which tracks an extension server, for each APIService that names a Service. The watch
    cache calls ``changed`` with each APIService change, or with None after a relist.
    """

    def __init__(self, context: Context) -> None:
        self._context = context
        self._apiservices = context.endpoint("apiregistration.k8s.io", "apiservices")
        self.availability = AvailabilityCollector(self._apiservices)
        self._built_in = _BUILT_IN_PROVIDERS if context.options.enable_resource_metrics else {}
        self._providers: dict[str, Provider | ResourceMetricsApi] = {}
        self._providers.update((name, factory(context)) for name, factory in self._built_in.items())
        self._roots = self._path_prefixes()
        self._priorities: dict[str, Priority] = {}
        self._merged: MergedSpecCache | None = None
        self._apiservices.cache.listeners.append(self.changed)
        for plural in ("services", "endpoints"):
            context.endpoint("", plural).cache.listeners.append(self._service_changed)

    def changed(self, change: Change | None) -> None:
        """Update the priority and the provider of a changed APIService, or of all of them after a relist."""
        cache = self._apiservices.cache
        names = [change.key] if change is not None else [*self._priorities, *(e.key for e in cache.entries())]
        for name in dict.fromkeys(names):
            entry = cache.get(name)
            provider = self._providers.get(name)
            obj = None if entry is None else self._apiservices.decode_entry(entry)
            if obj is None:
                self._priorities.pop(name, None)
                self.availability.forget(name)
            else:
                self._priorities[name] = Priority(obj["spec"]["groupPriorityMinimum"], obj["spec"]["versionPriority"])

            extension = None if isinstance(provider, ResourceMetricsApi) else provider
            if obj is not None and obj["spec"].get("service") is not None:
                if extension is None:
                    self._replace(name, self._new_provider(obj))
                else:
                    was_available = extension.available
                    extension.update(obj)
                    if was_available and not extension.available:
                        self.availability.became_unavailable(obj)
            elif extension is not None:
                fallback = self._built_in.get(name)
                self._replace(name, fallback(self._context) if fallback else None)

    def _new_provider(self, apiservice: Object) -> Provider:
        return Provider(self._context, apiservice)

    def _replace(self, name: str, provider: Provider | ResourceMetricsApi | None) -> None:
        previous = self._providers.pop(name, None)
        if previous is not None:
            previous.close()
        if provider is not None:
            self._providers[name] = provider
        self._roots = self._path_prefixes()

    def _path_prefixes(self) -> tuple[str, ...]:
        """Return the path prefixes of all providers, so that one ``startswith`` rules out most requests."""
        return tuple(start + provider.root for provider in self._providers.values() for start in ("", "/openapi/v3"))

    def _service_changed(self, change: Change | None) -> None:
        for provider in self._providers.values():
            if change is None or provider.service_key == change.key:
                provider.recheck()

    # --- requests

    def _provider(self, path: str) -> Provider | ResourceMetricsApi | None:
        match path.removeprefix("/openapi/v3").split("/", 4):
            case ["", "apis", group, version, *_] if group:
                return self._providers.get(f"{version}.{group}")
            case ["", "api", version, *_]:
                return self._providers.get(f"{version}.")
        return None

    def serves_path(self, path: str) -> bool:
        """Return whether an extension API server, or a built-in stand-in for one, serves the path."""
        return path.startswith(self._roots) and self._provider(path) is not None

    async def serve(self, request: Request) -> Response | Stream | None:
        provider = self._provider(request.info.path)
        assert provider is not None, "the caller has checked that the path is aggregated"
        if isinstance(provider, ResourceMetricsApi):
            return await provider.answer(request)
        return await proxy.proxy_request(request, provider, frozenset(names_of(self._context.options)))

    # --- merged discovery

    def _versions(self) -> dict[str, list[str]]:
        """Return all groups, the core group included, with their versions in priority order."""
        local = {(row.group, row.version) for row in served()}
        extensions = {(provider.group, provider.version) for provider in self._providers.values()}
        return priorities.ordered(
            (group, version, self._priorities.get(f"{version}.{group}") or priorities.own(group, version))
            for group, version in local | extensions
        )

    def groups(self) -> list[str]:
        return [group for group in self._versions() if group]

    def api_group(self, group: str) -> Object:
        return documents.group_of(group, self._versions()[group])

    def api_group_list(self) -> Object:
        groups = [documents.group_of(group, versions) for group, versions in self._versions().items() if group]
        return {"kind": "APIGroupList", "apiVersion": "v1", "groups": groups}

    def aggregated(self, group_names: list[str], version: str) -> Object:
        """Return the aggregated discovery document of these groups, in the discovery API's ``version``."""
        versions = self._versions()
        items = [
            documents.discovered_group(group, [self._discovered(group, v) for v in versions[group]])
            for group in group_names
        ]
        return documents.discovered_list(items, version)

    def _discovered(self, group: str, version: str) -> Object:
        provider = self._providers.get(f"{version}.{group}")
        if provider is None:
            return documents.discovered_version(group, version)
        entry: dict[str, Any] = {"version": version}
        if provider.resources:
            entry["resources"] = provider.resources
        return {**entry, "freshness": "Current" if provider.fresh else "Stale"}

    def documents(self) -> list[tuple[str, bytes]]:
        """Return each extension server's root path and OpenAPI v2 document."""
        return [(p.root, p.document) for _, p in sorted(self._providers.items()) if p.document]

    async def merged_openapi(self, own: bytes, *, protobuf: bool) -> bytes:
        """Return the merged OpenAPI v2 document, gzipped. ``own`` is this server's document as gzipped JSON."""
        if self._merged is None:
            self._merged = MergedSpecCache()
        return bytes(await self._merged.get(own, self.documents(), protobuf=protobuf))

    def schemas(self) -> Object:
        """Return the extension servers' entries for the OpenAPI v3 index."""
        return {
            provider.root[1:]: {"serverRelativeURL": f"/openapi/v3{provider.root}?hash={provider.schema}"}
            for provider in self._providers.values()
            if provider.schema
        }
