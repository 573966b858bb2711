"""The strategy of Events, and their conversion between core/v1 (the storage version) and events.k8s.io/v1."""

from dataclasses import replace
from typing import Any

from minik8s.apimachinery import duration, names
from minik8s.apimachinery.errors import FieldError, invalid, invalid_value, required
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import Resource
from minik8s.apimachinery.table import Column
from minik8s.apiserver.registry.strategy import NAME, Strategy

_FIELDS = (
    "involvedObject.kind", "involvedObject.namespace", "involvedObject.name", "involvedObject.uid",
    "involvedObject.apiVersion", "involvedObject.resourceVersion", "involvedObject.fieldPath", "reason",
    "reportingComponent", "source", "type",
)  # fmt: skip
_IMMUTABLE = (
    "involvedObject", "reason", "message", "source", "firstTimestamp", "lastTimestamp", "count", "type", "eventTime",
    "action", "related", "reportingComponent", "reportingInstance",
)  # fmt: skip


#: What events.k8s.io calls the same fields.
_REGARDING = {
    field.replace("involvedObject.", "regarding.").replace("reportingComponent", "reportingController"): field
    for field in _FIELDS
}


class EventStrategy(Strategy):
    allow_create_on_update = True
    columns = (
        Column("Last Seen", description="Time since the latest occurrence."),
        Column("Type", description="Normal or Warning."),
        Column("Reason", description="A short code for what happened."),
        Column("Object", description="The object concerned."),
        Column("Subobject", description="The part of the object concerned.", priority=1),
        Column("Source", description="The component that reported the event.", priority=1),
        Column("Message", description="What happened, in words."),
        Column("First Seen", description="Time since the first occurrence.", priority=1),
        Column("Count", description="The number of occurrences.", priority=1),
        NAME._replace(priority=1),
    )  # fmt: skip

    def validate_name(self, name: str, prefix: bool) -> list[str]:
        # In core/v1, upstream applies only the generic name rules.
        return super().validate_name(name, prefix) if self.resource.group else []

    def rules(self, obj: Object) -> list[FieldError]:
        event = to_core(obj)
        involved = event.get("involvedObject") or {}
        namespace = obj["metadata"].get("namespace", "")
        about = involved.get("namespace", "")
        found: list[FieldError] = []
        if event.get("eventTime"):
            is_in_place = bool(about) or namespace in ("default", "kube-system")
        else:
            is_in_place = about == namespace if about else namespace in ("", "default")
        if not is_in_place:
            found.append(invalid_value("involvedObject.namespace", about, "does not match event.namespace"))
        if event.get("eventTime"):
            found += _new_style(event, "reportingController" if self.resource.group else "reportingComponent")
        return found

    def validate(self, obj: Object) -> list[FieldError]:
        found = super().validate(obj)
        return found + _strict_create(to_core(obj)) if self.resource.group else found

    def update_rules(self, new: Object, old: Object) -> list[FieldError]:
        return _strict_update(to_core(new), to_core(old)) if self.resource.group else []

    def _raise_if_invalid(self, obj: Object, field_errors: list[FieldError]) -> None:
        if field_errors:  # upstream names the core kind in either API group
            raise invalid(replace(self.resource, group=""), obj["metadata"].get("name") or "", field_errors)

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self.selectable = tuple(_REGARDING) if resource.group else _FIELDS

    def check_field_label(self, label: str) -> str:
        """Translate a field selector label, which events.k8s.io/v1 names differently, to its core/v1 name."""
        known = super().check_field_label(label)
        return _REGARDING.get(known, known) if self.resource.group else known

    def selectable_fields(self, obj: Object) -> dict[str, str]:
        event = to_core(obj)
        involved = event.get("involvedObject") or {}
        fields = {f: involved.get(f.partition(".")[2], "") for f in _FIELDS if f.startswith("involvedObject.")}
        source = (event.get("source") or {}).get("component") or event.get("reportingComponent", "")
        return {
            **super().selectable_fields(obj),
            **fields,
            "reason": event.get("reason", ""),
            "reportingComponent": event.get("reportingComponent", ""),
            "source": source,
            "type": event.get("type", ""),
        }

    def cells(self, obj: Object, now: float) -> list[Any]:
        event = to_core(obj)
        first = duration.age(event.get("firstTimestamp") or event.get("eventTime"), now)
        last = duration.age(event["lastTimestamp"], now) if event.get("lastTimestamp") else first
        count = event.get("count") or 1
        if series := event.get("series"):
            last = duration.age(series.get("lastObservedTime"), now)
            count = series.get("count", 0)
        involved = event.get("involvedObject") or {}
        kind = involved.get("kind", "").lower()
        name = involved.get("name", "")
        return [
            last,
            event.get("type", ""),
            event.get("reason", ""),
            f"{kind}/{name}" if name else kind,
            involved.get("fieldPath", ""),
            _source(event),
            event.get("message", "").strip(),
            first,
            count,
            obj["metadata"]["name"],
        ]


def _source(event: Object) -> str:
    source = event.get("source") or {}
    component = source.get("component") or event.get("reportingComponent", "")
    host = source.get("host") or event.get("reportingInstance", "")
    return f"{component}, {host}" if host else component


def _new_style(event: Object, reporter_field: str) -> list[FieldError]:
    """Validate an Event that has an ``eventTime``; it comes from the newer API and must identify its reporter."""
    found: list[FieldError] = []
    reporter = event.get("reportingComponent", "")
    if not reporter:
        found.append(required(reporter_field))
    found += [invalid_value(reporter_field, reporter, p) for p in names.qualified_name(reporter)]
    for field, limit, needed in (("reportingInstance", 128, True), ("action", 128, True), ("reason", 128, True)):
        value = event.get(field, "")
        if needed and not value:
            found.append(required(field))
        elif len(value) > limit:
            found.append(invalid_value(field, "", f"can have at most {limit} characters"))
    if len(event.get("message", "")) > 1024:
        found.append(invalid_value("message", "", "can have at most 1024 characters"))
    return found


def _strict_create(event: Object) -> list[FieldError]:
    """Return what only events.k8s.io refuses in a new Event."""
    found = _series(event)
    if not event.get("eventTime"):
        found.append(required("eventTime"))
    if event.get("type") not in ("Normal", "Warning"):
        found.append(invalid_value("type", "", f"has invalid value: {event.get('type', '')}"))
    deprecated = ("firstTimestamp", "lastTimestamp", "count", "source")
    return found + [invalid_value(field, "", "needs to be unset") for field in deprecated if event.get(field)]


def _strict_update(new: Object, old: Object) -> list[FieldError]:
    """Return errors for what an update through events.k8s.io has changed, other than metadata and a valid series."""
    found = [] if new.get("series") == old.get("series") else _series(new)
    for field in _IMMUTABLE:
        if (new.get(field) or None) != (old.get(field) or None):
            path = "reportingController" if field == "reportingComponent" else field
            found.append(invalid_value(path, new.get(field, 0 if field == "count" else ""), "field is immutable"))
    return found


def _series(event: Object) -> list[FieldError]:
    series = event.get("series")
    found: list[FieldError] = []
    if series is not None and series.get("count", 0) < 2:
        found.append(invalid_value("series.count", "", "should be at least 2"))
    if series is not None and not series.get("lastObservedTime"):
        found.append(required("series.lastObservedTime"))
    return found


# --- conversion -------------------------------------------------------------------------------------------------

# events.k8s.io/v1 -> core/v1
_RENAMED = {
    "regarding": "involvedObject",
    "note": "message",
    "reportingController": "reportingComponent",
    "deprecatedSource": "source",
    "deprecatedFirstTimestamp": "firstTimestamp",
    "deprecatedLastTimestamp": "lastTimestamp",
    "deprecatedCount": "count",
}
_BACK = {core: new for new, core in _RENAMED.items()}


def to_core(event: Object) -> Object:
    """Convert an Event to core/v1; one already in that version is returned unchanged."""
    if event.get("apiVersion") != "events.k8s.io/v1":
        return event
    empty = {"reportingComponent": "", "reportingInstance": ""}
    return {**empty, **{_RENAMED.get(k, k): v for k, v in event.items()}, "apiVersion": "v1"}


def to_events(event: Object) -> Object:
    """Convert a core/v1 Event to events.k8s.io/v1."""
    if event.get("apiVersion") == "events.k8s.io/v1":
        return event
    # Only core/v1 has fields that are serialized when they are empty strings.
    return {**{_BACK.get(k, k): v for k, v in event.items() if v != ""}, "apiVersion": "events.k8s.io/v1"}
