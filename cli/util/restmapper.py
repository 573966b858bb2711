"""Maps names such as ``po``, ``deployments.apps`` and ``Deployment`` to API resources. Upstream:
``client-go/restmapper``.

No mapping is built in: all come from the server's discovery. As in kubectl, they are cached on disk for some hours
and refreshed when a lookup misses. The cache is not trusted for what a CRD can change: custom kinds, and categories.
"""

from typing import Any

from minik8s.apimachinery.meta import Object
from minik8s.cli.util.discovery import ApiResource, DiscoveryCache
from minik8s.cli.util.errors import CliError, print_error
from minik8s.kubeclient.rest import Client
from minik8s.util.formats.shapes import mismatch

#: How many times discovery is polled for a newly defined kind, and the interval in seconds.
_ATTEMPTS = 100
_PAUSE = 0.1
#: Built-in groups whose names look like those of custom groups.
_BUILT_IN = {
    f"{name}.k8s.io"
    for name in ("apiextensions", "coordination", "discovery", "events", "networking", "rbac.authorization", "storage")
}
_AGGREGATED = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList,application/json"


class RESTMapper:
    """Resolves resource names and kinds to API resources, using cached discovery."""

    def __init__(self, client: Client, cache: DiscoveryCache) -> None:
        self._client = client
        self._cache = cache
        self._resources: list[ApiResource] = []
        self._fresh = False
        self._defined: list[ApiResource] = []

    async def resources(self, *, fresh: bool = False) -> list[ApiResource]:
        """Return all API resources in the server's order of preference. ``fresh`` bypasses the disk cache."""
        if not self._resources and not fresh:
            self._resources = self._cache.load()
        if not self._resources or (fresh and not self._fresh):
            self._resources = await self._discover()
            self._fresh = True
            self._cache.save(self._resources)
        return self._resources

    async def _discover(self) -> list[ApiResource]:
        resources: list[ApiResource] = []
        for path in ("/api", "/apis"):
            document = await self._client.json("GET", path, headers={"accept": _AGGREGATED})
            if document["kind"] == "APIGroupDiscoveryList":
                resources += _aggregated(document)
            else:
                resources += await self._legacy(path, document)
        return resources

    async def _legacy(self, path: str, document: dict[str, Any]) -> list[ApiResource]:
        """Discover resources on a server without aggregated discovery, with one request per group version."""
        if path == "/api":
            versions = [("", version) for version in document["versions"]]
        else:
            versions = [(group["name"], v["version"]) for group in document["groups"] for v in group["versions"]]
        resources = []
        for group, version in versions:
            version_path = f"/apis/{group}/{version}" if group else f"/api/{version}"
            rows = (await self._client.json("GET", version_path))["resources"]
            resources += _from_resource_list(group, version, rows)
        return resources

    async def resolve(self, name: str) -> ApiResource:
        """Return the resource named by ``pods``, ``po``, ``Pod`` or ``deployments.v1.apps``. Raises CliError if there
        is none.
        """
        wanted, _, suffix = name.lower().partition(".")
        for fresh in (False, True):
            named = [
                resource
                for resource in await self.resources(fresh=fresh)
                if wanted in (resource.plural, resource.singular, resource.kind.lower(), *resource.short_names)
            ]
            # Without an exact match, a prefix of the group is enough: `deployments.app`.
            for fits in (_suffix_fits, lambda resource, suffix: resource.group.startswith(suffix)):
                for resource in named:
                    if fits(resource, suffix) and (fresh or _is_built_in(resource)):
                        if not suffix and wanted in resource.short_names:
                            _warn_of_rivals(wanted, resource, named)
                        return resource
        in_group = f' in group "{suffix}"' if suffix else ""
        raise CliError(f'the server doesn\'t have a resource type "{name.partition(".")[0]}"{in_group}')

    async def category(self, name: str) -> list[ApiResource]:
        """Return the listable resources in a category such as ``all``; empty for an unknown category."""
        word = name.lower().partition(".")[0]
        if any(word in (r.plural, r.singular, *r.short_names) for r in await self.resources() if _is_built_in(r)):
            return []
        members = [r for r in await self.resources(fresh=True) if name in r.categories and "list" in r.verbs]
        return preferred_versions(members)

    def define(self, definition: Object) -> None:
        """Register the kinds of a CustomResourceDefinition that has not been created on the server yet."""
        shape = {"group": str, "names": {"plural": str, "singular": str, "kind": str}, "versions": [{"name": str}]}
        spec = definition.get("spec") or {}
        if mismatch(spec, shape):
            return  # the server will reject the definition and report why
        names = spec.get("names") or {}
        group = spec.get("group", "")
        plural = names.get("plural") or ""
        kind = names.get("kind") or ""
        singular = names.get("singular") or kind.lower()
        namespaced = spec.get("scope") == "Namespaced"
        for version in spec.get("versions") or ():
            self._defined.append(ApiResource(group, version.get("name", ""), plural, singular, kind, namespaced))

    async def served(self, resource: ApiResource) -> None:
        """Wait until discovery lists a kind that was registered with :meth:`define`. Gives up silently after ten
        seconds.
        """
        if resource not in self._defined:
            return
        for _ in range(_ATTEMPTS):
            self._fresh = False
            discovered = await self.resources(fresh=True)
            if any((r.api_version, r.kind) == (resource.api_version, resource.kind) for r in discovered):
                return
            await self._client.sleep(_PAUSE)

    async def by_kind(self, api_version: str, kind: str) -> ApiResource | None:
        for fresh in (False, True):
            for resource in [*await self.resources(fresh=fresh), *self._defined]:
                if resource.kind == kind and resource.api_version == api_version and (fresh or _is_built_in(resource)):
                    return resource
        return None


def preferred_versions(resources: list[ApiResource]) -> list[ApiResource]:
    """Keep only the preferred version of each resource, which the server lists first."""
    by_name = {(resource.group, resource.plural): resource for resource in reversed(resources)}
    return list(reversed(by_name.values()))


def _warn_of_rivals(short_name: str, chosen: ApiResource, candidates: list[ApiResource]) -> None:
    for rival in preferred_versions(candidates):
        if (rival.group, rival.plural) != (chosen.group, chosen.plural) and not _is_built_in(rival):
            name = f"{rival.plural}.{rival.group}"
            print_error(f'Warning: short name "{short_name}" could also match lower priority resource {name}')


def _is_built_in(resource: ApiResource) -> bool:
    return "." not in resource.group or resource.group in _BUILT_IN  # a CRD's group has a dot


def _suffix_fits(resource: ApiResource, suffix: str) -> bool:
    return not suffix or suffix in (resource.group, f"{resource.version}.{resource.group}".rstrip("."))


def _from_resource_list(group: str, version: str, rows: list[Object]) -> list[ApiResource]:
    """Parse the rows of an APIResourceList, in which each subresource has a row of its own."""
    subresources: dict[str, list[str]] = {}
    for row in rows:
        plural, _, subresource = row["name"].partition("/")
        if subresource:
            subresources.setdefault(plural, []).append(subresource)
    return [
        ApiResource(
            group,
            version,
            plural=row["name"],
            singular=row.get("singularName") or row["kind"].lower(),
            kind=row["kind"],
            namespaced=row["namespaced"],
            short_names=tuple(row.get("shortNames") or ()),
            categories=tuple(row.get("categories") or ()),
            verbs=tuple(row["verbs"]),
            subresources=tuple(subresources.get(row["name"], ())),
        )
        for row in rows
        if "/" not in row["name"]
    ]


def _aggregated(document: dict[str, Any]) -> list[ApiResource]:
    """Parse an APIGroupDiscoveryList."""
    resources = []
    for group in document["items"]:
        name = group["metadata"].get("name") or ""
        for version in group["versions"]:
            resources += [_from_aggregated_row(name, version["version"], row) for row in version.get("resources") or []]
    return resources


def _from_aggregated_row(group: str, version: str, row: Object) -> ApiResource:
    kind = (row.get("responseKind") or {}).get("kind", "")
    return ApiResource(
        group,
        version,
        plural=row["resource"],
        singular=row.get("singularResource") or kind.lower(),
        kind=kind,
        namespaced=row["scope"] == "Namespaced",
        short_names=tuple(row.get("shortNames") or ()),
        categories=tuple(row.get("categories") or ()),
        verbs=tuple(row.get("verbs") or ()),
        subresources=tuple(entry["subresource"] for entry in row.get("subresources") or ()),
    )
