"""An authorizer over in-memory watch caches, and requests without a server."""

import itertools

from minik8s.apimachinery import meta
from minik8s.apimachinery.resources import lookup
from minik8s.apiserver.authorization import Authorizer
from minik8s.apiserver.authorization.rbac import GROUP
from minik8s.apiserver.cacher import ResourceCache
from minik8s.apiserver.request import Request
from tests.apiserver.authorization.roles import binding, role


class Caches:
    """Stands in for the cacher: real watch caches that a test fills directly."""

    def __init__(self):
        self.on_expiry = []
        self._caches = {}
        self._revisions = itertools.count(2)

    def cache(self, resource):
        if resource not in self._caches:
            cache = ResourceCache(resource, lambda obj: {"spec.nodeName": obj.get("spec", {}).get("nodeName", "")})
            cache.load([], 1)
            self._caches[resource] = cache
        return self._caches[resource]

    def put(self, plural, obj, group=GROUP):
        cache = self.cache(lookup(group, "v1", plural))
        cache.put(meta.key(obj), cache.codec.encode(obj), next(self._revisions))

    def delete(self, plural, key, group=GROUP):
        self.cache(lookup(group, "v1", plural)).remove(key, next(self._revisions))

    def relist(self, plural, *objects, group=GROUP):
        """Replace the cache's content without events, as after a lost watch."""
        cache = self.cache(lookup(group, "v1", plural))
        revision = next(self._revisions)
        cache.load([(meta.key(obj), cache.codec.encode(obj), revision) for obj in objects], revision)

    def grant(self, user, *rules, namespace=""):
        """Give a user these rules, in one namespace or in all."""
        name = f"grant-{next(self._revisions)}"
        self.put("clusterroles", role(name, *rules))
        bound = binding(name, f"ClusterRole/{name}", {"kind": "User", "name": user.name}, namespace=namespace)
        self.put("rolebindings" if namespace else "clusterrolebindings", bound)


def cached_authorizer(*modes):
    caches = Caches()
    return Authorizer(modes, caches), caches


def request(method, url, user, headers=()):
    path, _, query = url.partition("?")
    encoded = [(name.encode(), value.encode()) for name, value in headers]
    built = Request({"method": method, "path": path, "query_string": query.encode(), "headers": encoded}, None, None)
    built.user = user
    return built
