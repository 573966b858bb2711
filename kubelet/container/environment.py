"""Builds a container's environment from Services, envFrom and env, in rising precedence, with ``$(VAR)`` expanded.

A pure function of the pod and the objects that it refers to. A missing object raises
:class:`kubelet.container.failures.ContainerFailure` with upstream's message.
"""

import base64
import re
from collections import ChainMap
from collections.abc import Callable, Iterable, Sequence

from minik8s.apimachinery import names, quantity
from minik8s.apimachinery.meta import Object
from minik8s.kubelet.container import spec
from minik8s.kubelet.container.expansion import SizeBudget, expand
from minik8s.kubelet.container.failures import config_error
from minik8s.kubelet.container.resources import limits, requests

Lookup = Callable[[str, str], Object | None]  # (kind, name) in the pod's namespace
_NOT_TEXT = re.compile("[\0\udc80-\udcff]")


def service_variables(services: Iterable[Object]) -> dict[str, str]:
    """Return the Docker-link style variables of Services, such as ``REDIS_SERVICE_HOST`` and
    ``REDIS_PORT_6379_TCP_ADDR``.
    """
    found: dict[str, str] = {}
    for service in services:
        ip = service["spec"].get("clusterIP")
        ports = service["spec"].get("ports") or []
        if not ip or ip == "None" or not ports:
            continue
        prefix = service["metadata"]["name"].upper().replace("-", "_")
        found[f"{prefix}_SERVICE_HOST"] = ip
        found[f"{prefix}_SERVICE_PORT"] = str(ports[0]["port"])
        for port in ports:
            if port.get("name"):
                found[f"{prefix}_SERVICE_PORT_{port['name'].upper().replace('-', '_')}"] = str(port["port"])
        for i, port in enumerate(ports):
            protocol = port.get("protocol") or "TCP"
            number = port["port"]
            url = f"{protocol.lower()}://{f'[{ip}]' if ':' in ip else ip}:{number}"
            if i == 0:
                found[f"{prefix}_PORT"] = url
            base = f"{prefix}_PORT_{number}_{protocol}"
            found[base] = url
            found[f"{base}_PROTO"] = protocol.lower()
            found[f"{base}_PORT"] = str(number)
            found[f"{base}_ADDR"] = ip
    return found


def visible_services(pod: Object, services: Iterable[Object]) -> list[Object]:
    """Return the ``kubernetes`` Service, plus those of the pod's namespace unless enableServiceLinks is false."""
    links = pod["spec"].get("enableServiceLinks", True)
    namespace = pod["metadata"]["namespace"]
    found: dict[str, Object] = {}
    for service in services:
        meta = service["metadata"]
        if meta["namespace"] == "default" and meta["name"] == "kubernetes":
            found.setdefault("kubernetes", service)
        if links and meta["namespace"] == namespace:
            found[meta["name"]] = service
    return [found[name] for name in sorted(found)]


def environment(
    pod: Object,
    container: Object,
    *,
    services: Iterable[Object],
    lookup: Lookup,
    pod_ips: list[str],
    host_ips: list[str],
    allocatable: dict[str, str],
    skipped: Callable[[str, list[str]], None] = lambda source, keys: None,
    from_file: Callable[[Object], str | None] = lambda reference: None,
) -> dict[str, str]:
    """Return a container's environment variables by name.

    ``lookup(kind, name)`` returns a ConfigMap or Secret of the pod's namespace, or None.
    ``skipped(source, keys)`` is called with the envFrom keys that are left out as invalid variable names.
    ``from_file(reference)`` returns the value of a ``fileKeyRef``, or None if the key is missing.
    """
    from_services = service_variables(visible_services(pod, services))
    result: dict[str, str] = {}
    room = SizeBudget()
    for source in container.get("envFrom") or []:
        _add_source(source, result, lookup, skipped, room)
    # $(VAR) can refer to earlier variables, including those of Services.
    known = ChainMap(result, from_services)
    for entry in container.get("env") or []:
        name = entry["name"]
        if entry.get("valueFrom"):
            if "fileKeyRef" in entry["valueFrom"]:
                value = _from_file(entry["valueFrom"]["fileKeyRef"], from_file)
            else:
                value = _value_from(pod, container, entry["valueFrom"], lookup, pod_ips, host_ips, allocatable)
            if value is not None:
                result[name] = room.take(value)
        else:
            result[name] = room.take(expand(entry.get("value") or "", known))
    for name, value in result.items():
        # A runtime would refuse it too, and may quote the value, which is often a Secret's.
        if _NOT_TEXT.search(value):
            raise config_error(f"environment variable {name} holds a NUL byte or invalid UTF-8; mount it as a volume")
    return {**from_services, **result}


def _add_source(
    source: Object, result: dict[str, str], lookup: Lookup, skipped: Callable[[str, list[str]], None], room: SizeBudget
) -> None:
    prefix = source.get("prefix") or ""
    for field, kind in (("configMapRef", "ConfigMap"), ("secretRef", "Secret")):
        reference = source.get(field)
        if reference is None:
            continue
        obj = lookup(kind, reference["name"])
        if obj is None:
            if reference.get("optional"):
                continue
            raise config_error(f'{kind.lower()} "{reference["name"]}" not found')
        invalid = []
        for key, value in _data(obj).items():
            room.take(prefix + key)
            if names.env_var_name(prefix + key):
                invalid.append(prefix + key)
            else:
                result[prefix + key] = room.take(value)
        if invalid:
            skipped(f"{kind.lower()}/{reference['name']}", sorted(invalid))


def _data(obj: Object) -> dict[str, str]:
    return {key: _text(obj, value) for key, value in (obj.get("data") or {}).items()}


def _text(obj: Object, value: str) -> str:
    return base64.b64decode(value).decode(errors="surrogateescape") if obj["kind"] == "Secret" else value


def _value_from(
    pod: Object,
    container: Object,
    source: Object,
    lookup: Lookup,
    pod_ips: list[str],
    host_ips: list[str],
    allocatable: dict[str, str],
) -> str | None:
    if "fieldRef" in source:
        return field_value(pod, source["fieldRef"]["fieldPath"], pod_ips, host_ips)
    if "resourceFieldRef" in source:
        return resource_value(pod, container, source["resourceFieldRef"], allocatable)
    for field, kind in (("configMapKeyRef", "ConfigMap"), ("secretKeyRef", "Secret")):
        reference = source.get(field)
        if reference is None:
            continue
        name = reference["name"]
        key = reference["key"]
        obj = lookup(kind, name)
        if obj is None:
            if reference.get("optional"):
                return None
            raise config_error(f'{kind.lower()} "{name}" not found')
        data = obj.get("data") or {}
        if key not in data:
            if reference.get("optional"):
                return None
            what = "ConfigMap" if kind == "ConfigMap" else "Secret"
            raise config_error(f"couldn't find key {key} in {what} {pod['metadata']['namespace']}/{name}")
        return _text(obj, data[key])
    raise config_error(f"unsupported environment variable source: {', '.join(source)}")


def _from_file(reference: Object, look: Callable[[Object], str | None]) -> str | None:
    value = look(reference)
    if value is None and not reference.get("optional"):
        raise config_error(f"environment variable key {reference['key']!r} not found in file {reference['path']!r}")
    return value


def field_value(pod: Object, path: str, pod_ips: Sequence[str] = (), host_ips: Sequence[str] = ()) -> str:
    """Return the value of a downward API field path as text."""
    meta = pod["metadata"]
    pod_spec = pod["spec"]
    simple: dict[str, Callable[[], str]] = {
        "metadata.name": lambda: meta["name"],
        "metadata.namespace": lambda: meta["namespace"],
        "metadata.uid": lambda: meta["uid"],
        "spec.nodeName": lambda: pod_spec.get("nodeName", ""),
        "spec.serviceAccountName": lambda: pod_spec.get("serviceAccountName", ""),
        "status.hostIP": lambda: host_ips[0] if host_ips else "",
        "status.hostIPs": lambda: ",".join(host_ips),
        "status.podIP": lambda: pod_ips[0] if pod_ips else "",
        "status.podIPs": lambda: ",".join(pod_ips),
        "metadata.labels": lambda: _map_text(meta.get("labels") or {}),
        "metadata.annotations": lambda: _map_text(meta.get("annotations") or {}),
    }
    if path in simple:
        return simple[path]()
    for field in ("labels", "annotations"):
        start = f"metadata.{field}['"
        if path.startswith(start) and path.endswith("']"):
            return (meta.get(field) or {}).get(path[len(start) : -2], "")
    raise config_error(f"unsupported fieldPath: {path}")


def _map_text(values: dict[str, str]) -> str:
    """Format a map as ``key="value"`` lines, quoted like Go's %q."""
    return "\n".join(f"{key}={_quote(values[key])}" for key in sorted(values))


def _quote(text: str) -> str:
    out = []
    for c in text:
        if c in '"\\':
            out.append("\\" + c)
        elif c in "\n\r\t\a\b\f\v":
            out.append("\\" + {"\n": "n", "\r": "r", "\t": "t", "\a": "a", "\b": "b", "\f": "f", "\v": "v"}[c])
        elif c.isprintable():
            out.append(c)
        else:
            code = ord(c)
            out.append(f"\\x{code:02x}" if code < 0x80 else f"\\u{code:04x}" if code < 0x10000 else f"\\U{code:08x}")
    return '"' + "".join(out) + '"'


def resource_value(pod: Object, container: Object, reference: Object, allocatable: dict[str, str]) -> str:
    """Return the value of a ``resourceFieldRef`` as text, in units of its divisor, rounded up. If the container has no
    such limit, the pod-level limit is used, or else the node's allocatable amount.
    """
    name = reference.get("containerName")
    if name:
        found = spec.container_named(pod, name)
        if found is None:
            raise config_error(f"container {name} not found")
        container = found
    which, _, resource = reference["resource"].partition(".")
    values = {**limits(pod["spec"]), **limits(container)} if which == "limits" else requests(container)
    text = values.get(resource)
    if text is None:
        text = allocatable.get(resource, "0") if which == "limits" else "0"
    divisor = str(reference.get("divisor") or "0")
    if quantity.parse(divisor).sign == 0:
        divisor = "1"
    if resource == "cpu":
        return str(-(-quantity.milli(text) // quantity.milli(divisor)))
    return str(-(-quantity.value(text) // quantity.value(divisor)))
