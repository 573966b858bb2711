"""Waits until deleted objects have been removed from the server."""

from minik8s.cli.resource import builder
from minik8s.cli.util.session import Session


async def wait_for_deletions(session: Session, waiting: list[tuple[builder.Info, str]]) -> None:
    """Wait until all these objects, each given with its UID, are deleted."""
    for item, uid in waiting:
        await wait_for_deletion(session, item, uid)


async def wait_for_deletion(session: Session, item: builder.Info, uid: str) -> None:
    """Wait until the object with this UID is deleted. A new object with the same name is ignored."""
    client = item.resource.at(session.client)
    field = f"metadata.name={item.name}"
    while True:
        listed = await client.list(item.namespace, field_selector=field)
        if not any(obj["metadata"]["uid"] == uid for obj in listed["items"]):
            return
        version = listed["metadata"]["resourceVersion"]
        async for event in client.watch(
            item.namespace, resource_version=version, field_selector=field, bookmarks=False
        ):
            if event.type == "DELETED" and event.object["metadata"]["uid"] == uid:
                return
