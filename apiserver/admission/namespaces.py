"""The NamespaceLifecycle plugin: rejects writes in missing namespaces, creation in terminating ones, and deletion of
system namespaces.

Upstream: ``k8s.io/apiserver/pkg/admission/plugin/namespace/lifecycle``.
"""

from typing import override

from minik8s.apimachinery import errors, resources
from minik8s.apiserver.admission.chain import Attributes, Plugin
from minik8s.apiserver.cacher import Cacher
from minik8s.apiserver.storage import Store
from minik8s.util.world import current_world

IMMORTAL = ("default", "kube-system", "kube-public")
#: How long a namespace deleted through this server is read from the store, as upstream, because the cache may lag.
LIVE_LOOKUP_SECONDS = 30.0


class NamespaceLifecycle(Plugin):
    handles = frozenset({"CREATE", "UPDATE", "DELETE"})

    def __init__(self, cacher: Cacher, store: Store) -> None:
        self._namespaces = resources.lookup("", "v1", "namespaces")
        assert self._namespaces is not None, "namespaces are a row of the resource table"
        self._cache = cacher.cache(self._namespaces)
        self._store = store
        self._deleted: dict[str, float] = {}  # name -> time until which the cache is bypassed

    @override
    async def admit(self, attributes: Attributes) -> None:
        # This plugin runs early: the namespace must exist before other plugins inspect the object.
        if attributes.operation == "DELETE":
            if attributes.resource is self._namespaces and not attributes.subresource:
                self._reject_protected_namespace(attributes)
                self._deleted[attributes.name] = current_world().monotonic() + LIVE_LOOKUP_SECONDS
            return
        if not attributes.resource.namespaced or attributes.resource is self._namespaces:
            return
        # An access review refers to a namespace but is not stored in it.
        if not attributes.resource.stored and attributes.resource.kind != "Binding":
            return
        if attributes.operation == "CREATE" or self._cache.get(attributes.namespace) is None:
            await self._require_active_namespace(attributes)

    def _reject_protected_namespace(self, attributes: Attributes) -> None:
        if attributes.name in IMMORTAL:
            why = "this namespace may not be deleted"
            raise errors.forbidden(attributes.resource, attributes.name, why)

    def _was_recently_deleted(self, name: str) -> bool:
        if not self._deleted:
            return False
        now = current_world().monotonic()
        if self._deleted.get(name, now) > now:
            return True
        self._deleted = {other: until for other, until in self._deleted.items() if until > now}
        return False

    async def _require_active_namespace(self, attributes: Attributes) -> None:
        """Raise 404 if the request's namespace does not exist, and 403 for a create in a terminating one."""
        name = attributes.namespace
        entry = self._cache.get(name)
        if entry is None or self._was_recently_deleted(name):
            # It may just have been created through another API server, or the cache may lag.
            stored = await self._store.get(self._cache.prefix + name)
            if stored is None:
                assert self._namespaces is not None
                raise errors.not_found(self._namespaces, name)
            namespace = self._cache.codec.decode(stored.value, stored.revision)
        elif b'"Terminating"' not in entry.body:
            return  # the common case, without decoding
        else:
            namespace = self._cache.codec.decode_body(entry.body)
        if attributes.operation != "CREATE" or (namespace.get("status") or {}).get("phase") != "Terminating":
            return

        text = f"unable to create new content in namespace {name} because it is being terminated"
        error = errors.forbidden(attributes.resource, attributes.name, text)
        assert error.details is not None
        error.details["causes"] = [
            {
                "reason": "NamespaceTerminating",
                "message": f"namespace {name} is being terminated",
                "field": "metadata.namespace",
            }
        ]
        raise error
