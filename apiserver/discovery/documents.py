"""Builds the discovery documents of this server's own resources, in legacy and aggregated (v2, v2beta1) form."""

import base64
import hashlib
from collections.abc import Mapping

import orjson

from minik8s.apimachinery import resources as table
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import Resource
from minik8s.apimachinery.subresources import subresource
from minik8s.apimachinery.versions import rank

AGGREGATED_GROUP = "apidiscovery.k8s.io"
#: Upstream's group order, which decides what a client picks for a kind that several groups have.
_GROUP_ORDER = (
    "apiregistration.k8s.io",
    "apps",
    "events.k8s.io",
    "authentication.k8s.io",
    "authorization.k8s.io",
    "autoscaling",
    "batch",
    "certificates.k8s.io",
    "networking.k8s.io",
    "policy",
    "rbac.authorization.k8s.io",
    "storage.k8s.io",
    "admissionregistration.k8s.io",
    "apiextensions.k8s.io",
    "scheduling.k8s.io",
    "coordination.k8s.io",
    "node.k8s.io",
    "discovery.k8s.io",
    "flowcontrol.apiserver.k8s.io",
)


type Grouped = Mapping[str, Mapping[str, list[Resource]]]
#: The served resources when they were last grouped, and the result.
_cached: tuple[tuple[Resource, ...], Grouped] = ((), {})


def _grouped() -> Grouped:
    """Return the served resources by group and version, with groups in upstream's order and the preferred version
    first.
    """
    global _cached
    rows = table.served()
    if _cached[0] is not rows:
        _cached = rows, _group(rows)
    return _cached[1]


def _group(rows: tuple[Resource, ...]) -> Grouped:
    grouped: dict[str, dict[str, list[Resource]]] = {}
    for row in sorted(rows, key=lambda resource: (rank(resource.version), resource.plural)):
        grouped.setdefault(row.group, {}).setdefault(row.version, []).append(row)
    order = {group: i for i, group in enumerate(_GROUP_ORDER)}
    return {group: grouped[group] for group in sorted(grouped, key=lambda name: (order.get(name, len(order)), name))}


def served(group: str, version: str) -> list[Resource]:
    return _grouped().get(group, {}).get(version, [])


def versions(group: str) -> list[str]:
    """Return a group's served versions, the preferred one first."""
    return list(_grouped().get(group, ()))


def groups() -> list[str]:
    """Return all groups except the core group, in upstream's order."""
    return [group for group in _grouped() if group]


def api_versions(address: str) -> Object:
    cidr = [{"clientCIDR": "0.0.0.0/0", "serverAddress": address}]
    return {"kind": "APIVersions", "versions": ["v1"], "serverAddressByClientCIDRs": cidr}


def api_group(group: str) -> Object:
    return group_of(group, versions(group))


def group_of(group: str, versions: list[str]) -> Object:
    """Build an ``APIGroup`` entry from a group's versions; the first is the preferred one."""
    served_versions = [{"groupVersion": f"{group}/{v}", "version": v} for v in versions]
    return {"name": group, "versions": served_versions, "preferredVersion": served_versions[0]}


def api_group_list() -> Object:
    return {"kind": "APIGroupList", "apiVersion": "v1", "groups": [api_group(g) for g in groups()]}


def api_resource_list(group: str, version: str) -> Object:
    """Build a group version's ``APIResourceList``. Raises KeyError if it is not served."""
    resources = served(group, version)
    if not resources:
        raise KeyError(f"{group}/{version}")
    entries: list[Object] = []
    for resource in resources:
        entries.append(_legacy_resource(resource))
        entries += [_legacy_subresource(resource, name) for name in sorted(resource.subresources)]
    api_version = f"{group}/{version}" if group else version
    # As upstream, the core group's list has no apiVersion.
    type_meta = {"kind": "APIResourceList", "apiVersion": "v1"} if group else {"kind": "APIResourceList"}
    return {**type_meta, "groupVersion": api_version, "resources": entries}


def _legacy_resource(resource: Resource) -> Object:
    entry: Object = {
        "name": resource.plural,
        "singularName": resource.singular,
        "namespaced": resource.namespaced,
        "kind": resource.kind,
        "verbs": list(resource.verbs),
    }
    if resource.short_names:
        entry["shortNames"] = list(resource.short_names)
    if resource.categories:
        entry["categories"] = list(resource.categories)
    if resource.stored:
        entry["storageVersionHash"] = storage_version_hash(resource)
    return entry


def storage_version_hash(resource: Resource) -> str:
    """Return the hash by which clients detect a change of a resource's storage version."""
    api_version = resource.stored_api_version
    if "/" not in api_version:
        api_version = "/" + api_version
    digest = hashlib.sha256(f"{api_version}/{resource.kind}".encode()).digest()
    return base64.b64encode(digest[:8]).decode()


def _legacy_subresource(resource: Resource, name: str) -> Object:
    sub = subresource(resource, name)
    assert sub is not None, "the row itself names the subresource"
    entry: Object = {"name": f"{resource.plural}/{name}", "singularName": "", "namespaced": resource.namespaced}
    if sub.version:
        entry |= {"group": sub.group, "version": sub.version}
    return entry | {"kind": sub.kind, "verbs": list(sub.verbs)}


def aggregated(group_names: list[str], version: str) -> Object:
    """Build the ``APIGroupDiscoveryList`` of the groups. ``version`` is that of the discovery API: v2 or v2beta1."""
    items = [discovered_group(group, [discovered_version(group, v) for v in versions(group)]) for group in group_names]
    return discovered_list(items, version)


def discovered_list(items: list[Object], version: str) -> Object:
    return {
        "kind": "APIGroupDiscoveryList",
        "apiVersion": f"{AGGREGATED_GROUP}/{version}",
        "metadata": {},
        "items": items,
    }


def discovered_group(group: str, versions: list[Object]) -> Object:
    return {"metadata": {"name": group} if group else {}, "versions": versions}


def discovered_version(group: str, version: str) -> Object:
    resources = [_discovered_resource(r) for r in served(group, version)]
    return {"version": version, "resources": resources, "freshness": "Current"}


def _discovered_resource(resource: Resource) -> Object:
    scope = "Namespaced" if resource.namespaced else "Cluster"
    entry: Object = {
        "resource": resource.plural,
        "responseKind": {"group": resource.group, "version": resource.version, "kind": resource.kind},
        "scope": scope,
        "singularResource": resource.singular,
        "verbs": list(resource.verbs),
    }
    if resource.short_names:
        entry["shortNames"] = list(resource.short_names)
    if resource.categories:
        entry["categories"] = list(resource.categories)
    subresources = []
    for name in sorted(resource.subresources):
        sub = subresource(resource, name)
        assert sub is not None, "the row itself names the subresource"
        kind = {
            "group": sub.group if sub.version else resource.group,
            "version": sub.version or resource.version,
            "kind": sub.kind,
        }
        subresources.append({"subresource": name, "responseKind": kind, "verbs": list(sub.verbs)})
    if subresources:
        entry["subresources"] = subresources
    return entry


def etag(document: bytes) -> str:
    return f'"{hashlib.sha512(document).hexdigest().upper()}"'


def encode(document: Object) -> bytes:
    return orjson.dumps(document)
