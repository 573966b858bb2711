"""The strategy of Events, and their conversion between core/v1 (the storage version) and events.k8s.io/v1."""

from dataclasses import replace
from typing import Any, Final, cast, override

from minik8s.apimachinery import duration, names, v1
from minik8s.apimachinery.equality import semantic_equal
from minik8s.apimachinery.errors import FieldError, invalid, invalid_value, required
from minik8s.apimachinery.resources import Resource
from minik8s.apimachinery.table import Column
from minik8s.apiserver.registry.strategy import NAME, Strategy

_INVOLVED_FIELDS: Final = ("kind", "namespace", "name", "uid", "apiVersion", "resourceVersion", "fieldPath")
_FIELDS: Final = (
    *(f"involvedObject.{field}" for field in _INVOLVED_FIELDS),
    "reason",
    "reportingComponent",
    "source",
    "type",
)
_IMMUTABLE: Final = (
    "involvedObject", "reason", "message", "source", "firstTimestamp", "lastTimestamp", "count", "type", "eventTime",
    "action", "related", "reportingComponent", "reportingInstance",
)  # fmt: skip


_MAX_FIELD_LENGTH = 128
_MAX_MESSAGE_LENGTH = 1024

#: A field selector label of events.k8s.io/v1 -> its name in core/v1.
_CORE_FIELD_LABELS = {
    field.replace("involvedObject.", "regarding.").replace("reportingComponent", "reportingController"): field
    for field in _FIELDS
}


type _AnyEvent = v1.Event | v1.EventsEvent


class EventStrategy(Strategy[_AnyEvent]):
    """Serves both API groups. ``self.resource.group`` is empty for core/v1, whose rules are more lenient."""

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
    )

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self.selectable = tuple(_CORE_FIELD_LABELS) if resource.group else _FIELDS

    @override
    def validate_name(self, name: str, prefix: bool) -> list[str]:
        # In core/v1, upstream applies only the generic name rules.
        return super().validate_name(name, prefix) if self.resource.group else []

    @override
    def rules(self, obj: _AnyEvent) -> list[FieldError]:
        event = to_core(obj)
        involved = event.get("involvedObject") or {}
        namespace = obj["metadata"].get("namespace", "")
        involved_namespace = involved.get("namespace", "")
        errors: list[FieldError] = []
        if event.get("eventTime"):
            namespaces_match = bool(involved_namespace) or namespace in ("default", "kube-system")
        else:
            namespaces_match = involved_namespace == namespace if involved_namespace else namespace in ("", "default")
        if not namespaces_match:
            detail = "does not match event.namespace"
            errors.append(invalid_value("involvedObject.namespace", involved_namespace, detail))
        if event.get("eventTime"):
            errors += _validate_reporter(event, "reportingController" if self.resource.group else "reportingComponent")
        return errors

    @override
    def validate(self, obj: _AnyEvent) -> list[FieldError]:
        errors = super().validate(obj)
        return errors + _validate_strict_create(to_core(obj)) if self.resource.group else errors

    @override
    def update_rules(self, new: _AnyEvent, old: _AnyEvent) -> list[FieldError]:
        return _validate_strict_update(to_core(new), to_core(old)) if self.resource.group else []

    @override
    def _raise_if_invalid(self, obj: _AnyEvent, field_errors: list[FieldError]) -> None:
        if field_errors:  # upstream names the core kind in either API group
            raise invalid(replace(self.resource, group=""), obj["metadata"].get("name") or "", field_errors)

    @override
    def check_field_label(self, label: str) -> str:
        """Translate a field selector label, which events.k8s.io/v1 names differently, to its core/v1 name."""
        label_name = super().check_field_label(label)
        return _CORE_FIELD_LABELS.get(label_name, label_name) if self.resource.group else label_name

    @override
    def selectable_fields(self, obj: _AnyEvent) -> dict[str, str]:
        event = to_core(obj)
        involved = event.get("involvedObject") or {}
        fields = {f"involvedObject.{field}": involved.get(field, "") for field in _INVOLVED_FIELDS}
        source = (event.get("source") or {}).get("component") or event.get("reportingComponent", "")
        return {
            **super().selectable_fields(obj),
            **fields,
            "reason": event.get("reason", ""),
            "reportingComponent": event.get("reportingComponent", ""),
            "source": source,
            "type": event.get("type", ""),
        }

    @override
    def cells(self, obj: _AnyEvent, now: float) -> list[Any]:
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
            _source_cell(event),
            event.get("message", "").strip(),
            first,
            count,
            obj["metadata"]["name"],
        ]


def _source_cell(event: v1.Event) -> str:
    source = event.get("source") or {}
    component = source.get("component") or event.get("reportingComponent", "")
    host = source.get("host") or event.get("reportingInstance", "")
    return f"{component}, {host}" if host else component


def _validate_reporter(event: v1.Event, reporter_field: str) -> list[FieldError]:
    """Validate an Event that has an ``eventTime``; it comes from the newer API and must identify its reporter."""
    errors: list[FieldError] = []
    reporter = event.get("reportingComponent", "")
    if not reporter:
        errors.append(required(reporter_field))
    errors += [invalid_value(reporter_field, reporter, problem) for problem in names.qualified_name(reporter)]
    for field in ("reportingInstance", "action", "reason"):
        value = event.get(field, "")
        if not value:
            errors.append(required(field))
        elif len(value.encode()) > _MAX_FIELD_LENGTH:
            errors.append(invalid_value(field, "", f"can have at most {_MAX_FIELD_LENGTH} characters"))
    if len(event.get("message", "").encode()) > _MAX_MESSAGE_LENGTH:
        errors.append(invalid_value("message", "", f"can have at most {_MAX_MESSAGE_LENGTH} characters"))
    return errors


def _validate_strict_create(event: v1.Event) -> list[FieldError]:
    """Apply the stricter rules that events.k8s.io has for a new Event."""
    errors = _validate_series(event)
    if not event.get("eventTime"):
        errors.append(required("eventTime"))
    if event.get("type") not in ("Normal", "Warning"):
        errors.append(invalid_value("type", "", f"has invalid value: {event.get('type', '')}"))
    deprecated = ("firstTimestamp", "lastTimestamp", "count", "source")
    return errors + [invalid_value(field, "", "needs to be unset") for field in deprecated if event.get(field)]


def _validate_strict_update(new: v1.Event, old: v1.Event) -> list[FieldError]:
    """Validate an update through events.k8s.io, which may change only the metadata and the series."""
    errors = [] if new.get("series") == old.get("series") else _validate_series(new)
    for field in _IMMUTABLE:
        if not semantic_equal(new.get(field), old.get(field), "core.v1.Event", field):
            path = "reportingController" if field == "reportingComponent" else field
            errors.append(invalid_value(path, new.get(field, 0 if field == "count" else ""), "field is immutable"))
    return errors


def _validate_series(event: v1.Event) -> list[FieldError]:
    series = event.get("series")
    errors: list[FieldError] = []
    if series is not None and series.get("count", 0) < 2:
        errors.append(invalid_value("series.count", "", "should be at least 2"))
    if series is not None and not series.get("lastObservedTime"):
        errors.append(required("series.lastObservedTime"))
    return errors


# --- conversion -------------------------------------------------------------------------------------------------

# events.k8s.io/v1 -> core/v1
_TO_CORE = {
    "regarding": "involvedObject",
    "note": "message",
    "reportingController": "reportingComponent",
    "deprecatedSource": "source",
    "deprecatedFirstTimestamp": "firstTimestamp",
    "deprecatedLastTimestamp": "lastTimestamp",
    "deprecatedCount": "count",
}
_TO_EVENTS = {core: new for new, core in _TO_CORE.items()}


def to_core(event: _AnyEvent) -> v1.Event:
    """Convert an Event to core/v1; one already in that version is returned unchanged."""
    if event.get("apiVersion") != "events.k8s.io/v1":
        return cast(v1.Event, event)
    empty = {"reportingComponent": "", "reportingInstance": ""}
    return cast(v1.Event, {**empty, **{_TO_CORE.get(k, k): v for k, v in event.items()}, "apiVersion": "v1"})


def to_events(event: _AnyEvent) -> v1.EventsEvent:
    """Convert a core/v1 Event to events.k8s.io/v1."""
    if event.get("apiVersion") == "events.k8s.io/v1":
        return cast(v1.EventsEvent, event)
    # Only core/v1 has fields that are serialized when they are empty strings.
    renamed = {_TO_EVENTS.get(k, k): v for k, v in event.items() if v != ""}
    return cast(v1.EventsEvent, {**renamed, "apiVersion": "events.k8s.io/v1"})
