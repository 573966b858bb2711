"""Lists the objects that a command shows beside the selected ones, such as their events or pods."""

from typing import Any

from minik8s.apimachinery.meta import Object
from minik8s.cli.flaggroups import ChunkFlags
from minik8s.cli.resource.builder import list_all
from minik8s.cli.util.discovery import ApiResource
from minik8s.cli.util.session import Session


async def list_related(
    session: Session, api_version: str, plural: str, namespace: str | None = None, **selectors: Any
) -> list[Object]:
    """List a built-in resource in pages of ``--chunk-size``, without discovery."""
    options = getattr(session, "options", None)  # minik8s.testing's session is only a client
    if not (isinstance(options, ChunkFlags) and options.chunk_size):
        client = session.client.resource(api_version, plural)
        return (await client.list(namespace, **selectors))["items"]
    group, _, version = api_version.rpartition("/")
    resource = ApiResource(group, version, plural, singular="", kind="", namespaced=bool(namespace))
    return (await list_all(session, options, resource, namespace, **selectors))["items"]
