"""Selects and orders the events about one object."""

from minik8s.apimachinery.meta import Object


def selector(obj: Object) -> str:
    """Return the field selector for the events whose involvedObject is this object."""
    meta = obj["metadata"]
    fields = {"involvedObject.name": meta["name"], "involvedObject.kind": obj["kind"]}
    if meta.get("namespace"):
        fields["involvedObject.namespace"] = meta["namespace"]
    if meta.get("uid") and obj["kind"] != "Node":  # kubelets put the node's name in the uid field
        fields["involvedObject.uid"] = meta["uid"]
    return ",".join(f"{k}={v}" for k, v in fields.items())


def oldest_first(events: list[Object]) -> list[Object]:
    return sorted(events, key=lambda event: event.get("lastTimestamp") or event.get("eventTime") or "")
