"""Lists the objects that a command shows beside the selected ones, such as their events or pods."""

from typing import Any

from minik8s.apimachinery.meta import Object, is_controlled_by
from minik8s.apimachinery.selectors import from_label_selector, from_set
from minik8s.cli.flaggroups import ChunkFlags
from minik8s.cli.resource.builder import list_all
from minik8s.cli.util.discovery import ApiResource
from minik8s.cli.util.session import Session


async def list_related(
    session: Session, api_version: str, plural: str, namespace: str | None = None, **selectors: Any
) -> list[Object]:
    """List a built-in resource in pages of ``--chunk-size``, without discovery."""
    options = session.options
    if not (isinstance(options, ChunkFlags) and options.chunk_size):
        client = session.client.resource(api_version, plural)
        return (await client.list(namespace, **selectors))["items"]
    group, _, version = api_version.rpartition("/")
    resource = ApiResource(group, version, plural, singular="", kind="", namespaced=bool(namespace))
    return (await list_all(session, options, resource, namespace, **selectors))["items"]


async def list_controlled(session: Session, api_version: str, plural: str, workload: Object) -> list[Object]:
    """List the objects that a workload controls. The server sends only those that its selector matches."""
    parse = from_set if workload["kind"] == "ReplicationController" else from_label_selector
    selector = str(parse(workload["spec"].get("selector") or {}))
    listed = await list_related(
        session, api_version, plural, workload["metadata"]["namespace"], label_selector=selector
    )
    return [obj for obj in listed if is_controlled_by(obj, workload)]
