"""Bundles what the handlers need to serve one resource: its strategy, cache, store, codec and field managers.

The codec converts between an object, its stored value, and the JSON ``body`` that the watch cache keeps in an
``Entry``. A *form* is what the client asked for: the plain object, a Table or only the metadata. A field manager
records in ``managedFields`` who set each field. A converter exists only if this version is not the stored one.

``await sliced(function, *args)``, here and in the handlers, calls the function and returns its result. If it takes
long, other requests run in between.
"""

from collections.abc import Awaitable, Callable

import orjson

from minik8s.apimachinery import errors
from minik8s.apimachinery.apply import FieldManager, FieldSet
from minik8s.apimachinery.apply.fieldmanager import Converter as OwnerConversion
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import Resource
from minik8s.apiserver.cacher import Entry
from minik8s.apiserver.cacher.interface import EndpointCacher
from minik8s.apiserver.encoding.negotiation import Form
from minik8s.apiserver.forms import AnyForm, Converter, PlainForm, form_for
from minik8s.apiserver.registry import Strategy
from minik8s.apiserver.registry.managedfields import field_manager
from minik8s.apiserver.storage import Codec
from minik8s.apiserver.storage.interface import EndpointStore
from minik8s.apiserver.storage.store import ExtraKeys
from minik8s.apiserver.timeslice import sliced

#: Allocates an object's IP addresses and ports, given the new and the old object (None on create). May change the new
#: one.
type Allocate = Callable[[Object, Object | None], Awaitable[ExtraKeys]]
# Returns the store keys of the addresses and ports that an object gives back when it is deleted.
type Release = Callable[[Object], list[str]]
#: Computes an object with a field manager. It must be pure, because it may be interrupted and called again.
type FieldOperation = Callable[[FieldManager], Object]


class Endpoint:
    """Everything that the handlers need to serve one API version of one resource: its strategy, watch cache, store,
    codec and field managers.

    Unrelated to the Endpoints kind. Similar to upstream's ``RequestScope`` and ``registry.Store``.
    """

    def __init__(
        self,
        resource: Resource,
        strategy: Strategy,
        cacher: EndpointCacher,
        store: EndpointStore,
        converter: Converter | None = None,
        codec: Codec | None = None,
    ) -> None:
        self.resource = resource
        self.strategy = strategy
        self.cacher = cacher
        self.store = store
        self.converter = converter
        self.cache = cacher.cache(resource)
        self.codec = codec or self.cache.codec
        self.plain = PlainForm(resource, self.codec, converter)
        self.warnings: Callable[[Object], list[str]] = strategy.warnings  # returns the warnings for a new object
        self.convert: Callable[[Object], Awaitable[Object]] | None = None  # to this version, by conversion webhook
        self.read_back: Callable[[Object], Awaitable[Object]] | None = None  # to the storage version and back
        self.convert_for_owners: OwnerConversion | None = None  # a custom resource, to the version of a manager
        self.run_field_operation: Callable[[FieldOperation, FieldManager], Awaitable[Object]] = sliced
        """Calls an operation with a field manager. For a kind with a conversion webhook, it also asks that."""
        self.needs_conversion: Callable[[], bool] = lambda: False
        """Returns whether a webhook has converted some of the cached objects. It may answer otherwise by now, or fail,
        so a request for the latest state must read the store."""
        self.allocate: Allocate | None = None
        self.release: Release | None = None
        self._fields: dict[str, FieldManager] = {}

    def key(self, namespace: str, name: str) -> str:
        """Return an object's cache key. The namespace is ignored for cluster-scoped resources, Namespaces included."""
        return f"{namespace}/{name}" if self.resource.namespaced else name

    def storage_key(self, key: str) -> str:
        return self.cache.prefix + key

    def form(self, form: Form, include: str = "") -> AnyForm:
        return form_for(form, self.plain, self.strategy, self.codec, self.converter, include)

    def decode_entry(self, entry: Entry) -> Object:
        """Decode a cache entry into a fresh object in the storage version, which strategies and admission work on."""
        return self.codec.decode_body(entry.body)

    def decode_value(self, value: bytes, revision: int) -> Object:
        return self.codec.decode(value, revision)

    def to_served(self, obj: Object) -> Object:
        """Convert an object from the storage version to this endpoint's version."""
        return obj if self.converter is None else self.converter.to_served(obj)

    def to_stored(self, obj: Object) -> Object:
        """Convert an object from this endpoint's version to the storage version."""
        return obj if self.converter is None else self.converter.to_stored(obj)

    def fields(self, subresource: str = "") -> FieldManager:
        """Return the field manager for writes to this resource or one of its subresources."""
        if subresource not in self._fields:
            self._fields[subresource] = field_manager(
                self.resource, self.strategy, subresource, self.convert_for_owners
            )
        return self._fields[subresource]

    def with_managed_fields(
        self, live: Object | None, new: Object, manager: str, subresource: str = "", taken: FieldSet | None = None
    ) -> Object:
        """Return ``new`` with ``managedFields`` updated for a write by ``manager``. Both objects are in the storage
        version. The fields in ``taken`` count as changed.
        """
        fields = self.fields(subresource)
        if self.converter is None:
            return fields.update(live, new, manager, taken=taken)
        served = None if live is None else self.to_served(live)
        owners = fields.update(served, self.to_served(new), manager, taken=taken)["metadata"].get("managedFields")
        metadata = {k: v for k, v in new["metadata"].items() if k != "managedFields"}
        if owners:
            metadata["managedFields"] = owners
        return {**new, "metadata": metadata}

    def update_fields(
        self, live: Object | None, new: Object, manager: str, subresource: str = "", taken: FieldSet | None = None
    ) -> Awaitable[Object]:
        """Like ``with_managed_fields``, but in time slices, and also for a kind with a conversion webhook."""
        if self.convert is None:
            return sliced(self.with_managed_fields, live, new, manager, subresource, taken)
        return self.run_field_operation(lambda fields: fields.update(live, new, manager), self.fields(subresource))

    def encode(self, obj: Object) -> bytes:
        """Encode an object for the store."""
        return self.codec.encode_for_write(obj)

    def not_found(self, name: str) -> errors.StatusError:
        return errors.not_found(self.resource, name)

    def cached(self, key: str) -> Entry | None:
        """Return the cache entry from which a write may start, or None if it must read the store."""
        return None if self.cacher.is_incomplete or self.needs_conversion() else self.cache.get(key)

    async def read_from_store(self, key: str) -> tuple[Object, int] | None:
        """Read an object and its revision from the store, bypassing the cache; return None if it does not exist."""
        stored = await self.store.get(self.storage_key(key))
        if stored is None:
            return None
        return await sliced(self.decode_value, stored.value, stored.revision), stored.revision


def copy_of(obj: Object) -> Object:
    """Deep-copy an object through JSON, which is several times faster than walking it."""
    copied: Object = orjson.loads(orjson.dumps(obj))
    return copied
