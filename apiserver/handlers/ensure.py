"""Creates the objects that the server itself needs, bypassing admission."""

from minik8s.apimachinery.errors import StatusError
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.endpoint import Endpoint
from minik8s.apiserver.handlers import commit


async def ensure(endpoint: Endpoint, obj: Object) -> None:
    """Create an object unless it already exists."""
    metadata = obj["metadata"]
    key = endpoint.key(metadata.get("namespace", ""), metadata["name"])
    if endpoint.cache.get(key) is not None:
        return
    endpoint.strategy.default(obj)
    endpoint.strategy.before_create(obj)
    try:
        await commit.create(endpoint, key, obj)
    except StatusError as error:
        # A Service that another server has just created is refused as Invalid, because its address is taken.
        exists = error.reason == "AlreadyExists" or await endpoint.read_from_store(key) is not None
        if not exists:
            raise
