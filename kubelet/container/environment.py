"""Builds a container's environment from Services, envFrom and env, in rising precedence, with ``$(VAR)`` expanded.

A pure function of the pod and the objects that it refers to. A missing object raises
:class:`kubelet.container.failures.ContainerFailure` with upstream's message.
"""

import base64
import re
from collections import ChainMap
from collections.abc import Callable, Iterable, Sequence

from minik8s.apimachinery import names, quantity, v1
from minik8s.apimachinery.meta import Object, ReadOnlyObject
from minik8s.kubelet.container import spec
from minik8s.kubelet.container.expansion import SizeBudget, expand
from minik8s.kubelet.container.failures import config_error
from minik8s.kubelet.container.resources import effective_limits, limits, requests

type Lookup = Callable[[str, str], Object | None]  # (kind, name) in the pod's namespace
_INVALID_BYTE = re.compile("[\udc80-\udcff]")  # as the error handler surrogateescape decodes it
_GO_ESCAPES = {'"': '"', "\\": "\\", "\n": "n", "\r": "r", "\t": "t", "\a": "a", "\b": "b", "\f": "f", "\v": "v"}


def service_variables(services: Iterable[v1.Service]) -> dict[str, str]:
    """Return the Docker-link style variables of Services, such as ``REDIS_SERVICE_HOST`` and
    ``REDIS_PORT_6379_TCP_ADDR``.
    """
    variables: dict[str, str] = {}
    for service in services:
        ip = service["spec"].get("clusterIP")
        ports = service["spec"].get("ports") or []
        if not ip or ip == "None" or not ports:
            continue
        prefix = service["metadata"]["name"].upper().replace("-", "_")
        variables[f"{prefix}_SERVICE_HOST"] = ip
        variables[f"{prefix}_SERVICE_PORT"] = str(ports[0]["port"])
        for port in ports:
            if port.get("name"):
                variables[f"{prefix}_SERVICE_PORT_{port['name'].upper().replace('-', '_')}"] = str(port["port"])
        for index, port in enumerate(ports):
            protocol = port.get("protocol") or "TCP"
            number = port["port"]
            host = f"[{ip}]" if ":" in ip else ip
            url = f"{protocol.lower()}://{host}:{number}"
            if index == 0:
                variables[f"{prefix}_PORT"] = url
            base = f"{prefix}_PORT_{number}_{protocol}"
            variables[base] = url
            variables[f"{base}_PROTO"] = protocol.lower()
            variables[f"{base}_PORT"] = str(number)
            variables[f"{base}_ADDR"] = ip
    return variables


def visible_services(pod: v1.Pod, services: Iterable[v1.Service]) -> list[v1.Service]:
    """Return the ``kubernetes`` Service, plus those of the pod's namespace unless enableServiceLinks is false."""
    links = pod["spec"].get("enableServiceLinks", True)
    namespace = pod["metadata"]["namespace"]
    by_name: dict[str, v1.Service] = {}
    for service in services:
        meta = service["metadata"]
        if service["spec"].get("clusterIP") in (None, "", "None"):
            continue  # it has no variables, and must not hide those of default/kubernetes
        if meta["namespace"] == "default" and meta["name"] == "kubernetes":
            by_name.setdefault("kubernetes", service)
        if links and meta["namespace"] == namespace:
            by_name[meta["name"]] = service
    return [by_name[name] for name in sorted(by_name)]


def environment(
    pod: v1.Pod,
    container: v1.Container,
    *,
    services: Iterable[v1.Service],
    lookup: Lookup,
    pod_ips: list[str],
    host_ips: list[str],
    allocatable: dict[str, str],
    skipped: Callable[[str, list[str]], None] = lambda source, keys: None,
    from_file: Callable[[v1.FileKeySelector], str | None] = lambda reference: None,
) -> dict[str, str]:
    """Return a container's environment variables by name.

    ``lookup(kind, name)`` returns a ConfigMap or Secret of the pod's namespace, or None.
    ``skipped(source, keys)`` is called with the envFrom keys that are left out as invalid variable names.
    ``from_file(reference)`` returns the value of a ``fileKeyRef``, or None if the key is missing.
    """
    from_services = service_variables(visible_services(pod, services))
    variables: dict[str, str] = {}
    budget = SizeBudget()
    for source in container.get("envFrom") or []:
        _add_source(source, variables, lookup, skipped, budget)
    # $(VAR) can refer to earlier variables, including those of Services.
    known = ChainMap(variables, from_services)
    for entry in container.get("env") or []:
        name = entry["name"]
        if entry.get("valueFrom"):
            if "fileKeyRef" in entry["valueFrom"]:
                value = _from_file(entry["valueFrom"]["fileKeyRef"], from_file)
            else:
                value = _value_from(pod, container, entry["valueFrom"], lookup, pod_ips, host_ips, allocatable)
            if value is not None:
                variables[name] = budget.take(value)
        else:
            variables[name] = budget.take(expand(entry.get("value") or "", known))
    for name, value in variables.items():
        # A runtime would refuse it too, and may quote the value, which is often a Secret's.
        if "\0" in value:
            raise config_error(f"environment variable {name} holds a NUL byte; mount it as a volume")
        if not value.isascii():
            variables[name] = _INVALID_BYTE.sub("\ufffd", value)  # as containerd does on the way to runc
    return {**from_services, **variables}


def _add_source(
    source: ReadOnlyObject,
    variables: dict[str, str],
    lookup: Lookup,
    skipped: Callable[[str, list[str]], None],
    budget: SizeBudget,
) -> None:
    """Add the keys of one ``envFrom`` entry to ``variables``."""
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
            budget.take(prefix + key)
            if names.env_var_name(prefix + key):
                invalid.append(prefix + key)
            else:
                variables[prefix + key] = budget.take(value)
        if invalid:
            skipped(f"{kind.lower()}/{reference['name']}", sorted(invalid))


def _data(obj: Object) -> dict[str, str]:
    return {key: _text(obj, value) for key, value in (obj.get("data") or {}).items()}


def _text(obj: Object, value: str) -> str:
    return base64.b64decode(value).decode(errors="surrogateescape") if obj["kind"] == "Secret" else value


def _value_from(
    pod: v1.Pod,
    container: v1.Container,
    source: ReadOnlyObject,
    lookup: Lookup,
    pod_ips: list[str],
    host_ips: list[str],
    allocatable: dict[str, str],
) -> str | None:
    """Resolve a ``valueFrom``. Return None if it is optional and missing."""
    if "fieldRef" in source:
        return field_value(pod, source["fieldRef"]["fieldPath"], pod_ips, host_ips)
    if "resourceFieldRef" in source:
        reference = source["resourceFieldRef"]
        if any(init["name"] == reference.get("containerName") for init in spec.init_containers(pod)):
            # As upstream, a variable gets no default for the limit of an init container that it names.
            return resource_value({**pod, "spec": {**pod["spec"], "resources": {}}}, container, reference, {})
        return resource_value(pod, container, reference, allocatable)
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
            raise config_error(f"couldn't find key {key} in {kind} {pod['metadata']['namespace']}/{name}")
        return _text(obj, data[key])
    raise config_error(f"unsupported environment variable source: {', '.join(source)}")


def _from_file(reference: v1.FileKeySelector, read_value: Callable[[v1.FileKeySelector], str | None]) -> str | None:
    value = read_value(reference)
    if not value and not reference.get("optional"):  # as upstream, an empty value counts as missing
        key = _quote(reference["key"])
        raise config_error(f"environment variable key {key} not found in file {_quote(reference['path'])}")
    return value or None


def field_value(pod: v1.Pod, path: str, pod_ips: Sequence[str] = (), host_ips: Sequence[str] = ()) -> str:
    """Return the value of a downward API field path as text."""
    meta = pod["metadata"]
    pod_spec = pod["spec"]
    simple: dict[str, Callable[[], str]] = {
        "metadata.name": lambda: meta["name"],
        "metadata.namespace": lambda: meta["namespace"],
        "metadata.uid": lambda: meta["uid"],
        "spec.nodeName": lambda: pod_spec.get("nodeName", ""),
        "spec.host": lambda: pod_spec.get("nodeName", ""),  # its old name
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
    for field, values in (("labels", meta.get("labels")), ("annotations", meta.get("annotations"))):
        start = f"metadata.{field}['"
        if path.startswith(start) and path.endswith("']"):
            return (values or {}).get(path[len(start) : -2], "")
    raise config_error(f"unsupported fieldPath: {path}")


def _map_text(values: dict[str, str]) -> str:
    """Format a map as ``key="value"`` lines, quoted like Go's %q."""
    return "\n".join(f"{key}={_quote(values[key])}" for key in sorted(values))


def _quote(text: str) -> str:
    return '"' + "".join(map(_escape, text)) + '"'


def _escape(char: str) -> str:
    if char in _GO_ESCAPES:
        return "\\" + _GO_ESCAPES[char]
    if char.isprintable():
        return char
    code = ord(char)
    if code < 0x80:
        return f"\\x{code:02x}"
    return f"\\u{code:04x}" if code < 0x10000 else f"\\U{code:08x}"


def resource_value(pod: v1.Pod, container: v1.Container, reference: ReadOnlyObject, allocatable: dict[str, str]) -> str:
    """Return the value of a ``resourceFieldRef`` as text, in units of its divisor, rounded up.

    For a limit that is missing or zero, the pod-level limit is used, or else the node's allocatable amount. That does
    not apply to huge pages.
    """
    name = reference.get("containerName")
    if name:
        named = spec.container_named(pod, name)
        if named is None:
            raise config_error(f"container {name} not found")
        container = named
    bound, _, resource = reference["resource"].partition(".")
    if bound == "requests":
        text = requests(container).get(resource, "0")
    elif resource.startswith("hugepages-"):
        text = limits(container).get(resource, "0")
    else:
        text = effective_limits(pod, container).get(resource) or allocatable.get(resource, "0")
    divisor = str(reference.get("divisor") or "0")
    if quantity.parse(divisor).sign == 0:
        divisor = "1"
    to_number = quantity.milli if resource == "cpu" else quantity.value
    return str(-(-to_number(text) // to_number(divisor)))  # integer division that rounds up
