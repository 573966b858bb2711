"""Validation of container probes and lifecycle hooks."""

from typing import Final

from minik8s.api.validation.objectmeta import NON_NEGATIVE
from minik8s.api.validation.rules import Field, Table
from minik8s.apimachinery import names, v1
from minik8s.apimachinery.errors import FieldError, forbidden_field, invalid_value, required

_PROBE_HANDLERS: Final = ("exec", "httpGet", "tcpSocket", "grpc")
_HOOK_HANDLERS: Final = ("exec", "httpGet", "tcpSocket", "sleep")
_NUMBERS: Final = ("initialDelaySeconds", "timeoutSeconds", "periodSeconds", "successThreshold", "failureThreshold")
PROBES: Final = ("livenessProbe", "readinessProbe", "startupProbe")


type _Handler = v1.Probe | v1.LifecycleHandler


def validate_probes(container: v1.Container, path: str) -> list[FieldError]:
    errors: list[FieldError] = []
    for kind in PROBES:
        probe = container.get(kind)
        if probe is None:
            continue
        field_path = f"{path}.{kind}"
        errors += _validate_handler(probe, _PROBE_HANDLERS, field_path, None)
        for field in _NUMBERS:
            if probe.get(field, 0) < 0:
                errors.append(invalid_value(f"{field_path}.{field}", probe[field], NON_NEGATIVE))
        seconds = probe.get("terminationGracePeriodSeconds")
        grace_path = f"{field_path}.terminationGracePeriodSeconds"
        if seconds is not None and seconds <= 0:
            errors.append(invalid_value(grace_path, seconds, "must be greater than 0"))
        if kind == "readinessProbe":
            if seconds is not None:
                errors.append(invalid_value(grace_path, seconds, "must not be set for readinessProbes"))
        elif probe.get("successThreshold", 0) != 1:
            detail = "must be 1"
            errors.append(invalid_value(f"{field_path}.successThreshold", probe.get("successThreshold", 0), detail))
    return errors


def validate_lifecycle(container: v1.Container, grace_period: int | None, path: str) -> list[FieldError]:
    lifecycle = container.get("lifecycle") or {}
    errors: list[FieldError] = []
    for hook in ("postStart", "preStop"):
        if hook in lifecycle:
            errors += _validate_handler(lifecycle[hook], _HOOK_HANDLERS, f"{path}.lifecycle.{hook}", grace_period)
    return errors


def _validate_handler(
    handler: _Handler, fields: tuple[str, ...], path: str, grace_period: int | None
) -> list[FieldError]:
    present = [kind for kind in fields if kind in handler]
    if not present:
        return [required(path, "must specify a handler type")]
    first, *extra = present
    errors = _validate_action(first, handler, f"{path}.{first}", grace_period)
    return errors + [forbidden_field(f"{path}.{kind}", "may not specify more than 1 handler type") for kind in extra]


def _validate_action(kind: str, handler: _Handler, path: str, grace_period: int | None) -> list[FieldError]:
    if kind == "exec":
        return [] if handler["exec"].get("command") else [required(f"{path}.command")]
    if kind == "httpGet":
        return _HTTP_GET(handler["httpGet"], path)
    if kind in ("tcpSocket", "grpc"):
        action = handler["tcpSocket"] if kind == "tcpSocket" else handler.get("grpc") or {}
        return validate_port_or_name(action.get("port", 0), f"{path}.port")
    seconds = (handler.get("sleep") or {}).get("seconds", 0)
    if grace_period is not None and not 0 <= seconds <= grace_period:
        detail = f"must be non-negative and less than terminationGracePeriodSeconds ({grace_period})"
        return [invalid_value(path, seconds, detail)]
    return []


def _validate_headers(headers: list[v1.HTTPHeader], path: str) -> list[FieldError]:
    """Validate HTTP header names. As upstream, errors name the list rather than the entry."""
    errors: list[FieldError] = []
    for header in headers:
        name = header.get("name", "")
        errors += [invalid_value(path, name, problem) for problem in names.http_header_name(name)]
    return errors


def validate_port_or_name(port: int | str, path: str) -> list[FieldError]:
    problems = names.port_number(port) if isinstance(port, int) else names.port_name(port)
    return [invalid_value(path, port, problem) for problem in problems]


_HTTP_GET = Table(
    Field("path", need=True),
    Field("port", rule=validate_port_or_name, unset=0),
    Field("scheme", choices=("HTTP", "HTTPS"), unset=""),
    Field("httpHeaders", rule=_validate_headers),
)
