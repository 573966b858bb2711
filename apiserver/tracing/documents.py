"""The JSON bodies that clients send to ``/debug/tracing``."""

from typing import Annotated, Literal

from pydantic import BaseModel, ConfigDict, Field, StringConstraints

from minik8s.componentbase.tracing.spans import MAX_ITEMS, MAX_TEXT

_Text = Annotated[str, StringConstraints(max_length=MAX_TEXT)]
_TraceId = Annotated[str, StringConstraints(pattern=r"^[0-9a-f]{32}$")]
_SpanId = Annotated[str, StringConstraints(pattern=r"^[0-9a-f]{16}$")]
_Count = Annotated[int, Field(ge=0, lt=1 << 53)]
_Value = _Text | bool | Annotated[int, Field(gt=-(1 << 53), lt=1 << 53)] | Annotated[float, Field(allow_inf_nan=False)]


class _Strict(BaseModel):
    model_config = ConfigDict(strict=True, extra="forbid", defer_build=True)


class Settings(_Strict):
    """The cluster's tracing switch. ``endpoint`` and ``samplingRatePerMillion`` are named as in upstream's
    ``TracingConfiguration``.
    """

    enabled: bool
    samplingRatePerMillion: Annotated[int, Field(ge=0, le=1_000_000)] = 0
    endpoint: _Text = ""
    protocol: _Text = ""


class _Link(_Strict):
    traceId: _TraceId
    spanId: _SpanId


class _Span(_Strict):
    traceId: _TraceId
    spanId: _SpanId
    parentSpanId: _SpanId | Literal[""] = ""
    name: _Text
    summary: _Text = ""
    kind: Literal["internal", "server", "client", "producer", "consumer"] = "internal"
    startMicros: _Count
    durationMicros: _Count
    source: _Text = ""
    attributes: Annotated[
        dict[_Text, _Value | Annotated[list[_Text], Field(max_length=MAX_ITEMS)]], Field(max_length=MAX_ITEMS)
    ] = {}
    links: Annotated[list[_Link], Field(max_length=MAX_ITEMS)] = []
    error: _Text = ""


class Upload(_Strict):
    """Finished spans of one component. ``dropped`` counts, by trace, those that it had no room for."""

    spans: Annotated[list[_Span], Field(max_length=1000)]
    node: _Text = ""
    dropped: Annotated[dict[_TraceId, Annotated[int, Field(ge=0, lt=1 << 31)]], Field(max_length=1000)] = {}
