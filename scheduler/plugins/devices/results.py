"""Builds a claim's ``status.allocation``: the chosen devices, their configuration, and a node selector."""

import uuid
from collections.abc import Iterator, Sequence

from minik8s.apimachinery.meta import Object
from minik8s.scheduler.plugins.devices.allocator import AllocatedDevice


def allocation(claim: Object, taken: Sequence[AllocatedDevice]) -> Object:
    """Build the claim's ``status.allocation`` from the devices allocated to it."""
    devices: Object = {"results": [_result(allocated) for allocated in taken]}
    if config := [*_class_configs(claim, taken), *_claim_configs(claim, taken)]:
        devices["config"] = config
    selector = _node_selector(taken)
    return {"devices": devices} | ({"nodeSelector": selector} if selector else {})


def _result(allocated: AllocatedDevice) -> Object:
    driver, pool, device = allocated.device.id
    result: Object = {"request": allocated.wanted.name, "driver": driver, "pool": pool, "device": device}
    if allocated.share is not None:
        result["shareID"] = str(uuid.uuid4())
        if allocated.share:
            result["consumedCapacity"] = {name: str(amount) for name, amount in allocated.share.items()}
    if allocated.wanted.admin:
        result["adminAccess"] = True
    if allocated.wanted.tolerations:
        result["tolerations"] = allocated.wanted.tolerations
    return result


def _first_by_request(taken: Sequence[AllocatedDevice]) -> dict[str, AllocatedDevice]:
    """Return the first device allocated to each request, by request name."""
    by_request: dict[str, AllocatedDevice] = {}
    for allocated in taken:
        by_request.setdefault(allocated.wanted.name, allocated)
    return by_request


def _class_configs(claim: Object, taken: Sequence[AllocatedDevice]) -> Iterator[Object]:
    """Yield the configuration entries from device classes, each once, with all the requests that use its class."""
    by_class: dict[str, list[str]] = {}
    classes = {}
    for name, allocated in _first_by_request(taken).items():
        device_class = allocated.wanted.device_class
        classes[device_class["metadata"]["name"]] = device_class
        by_class.setdefault(device_class["metadata"]["name"], []).append(name)
    for class_name, names in by_class.items():
        for config in (classes[class_name].get("spec") or {}).get("config") or ():
            yield _requests_field(claim, names, taken) | {"source": "FromClass", **config}


def _claim_configs(claim: Object, taken: Sequence[AllocatedDevice]) -> Iterator[Object]:
    """Yield the claim's own configuration entries, except those for alternatives that were not chosen."""
    for config in claim["spec"]["devices"].get("config") or ():
        names = config.get("requests") or []
        if not names or any(_is_named(name, names) for name in _first_by_request(taken)):
            rest = {key: value for key, value in config.items() if key != "requests"}
            yield _requests_field(claim, names, taken) | {"source": "FromClaim", **rest}


def _requests_field(claim: Object, names: Sequence[str], taken: Sequence[AllocatedDevice]) -> Object:
    """Return ``{"requests": names}`` for a device configuration entry, or an empty dict if ``names`` is empty or covers
    every allocated request.
    """
    covers_all = all(_is_named(name, names) for name in _first_by_request(taken))
    return {} if not names or covers_all else {"requests": list(names)}


def _is_named(request: str, names: Sequence[str]) -> bool:
    """Return whether ``names`` lists the request or, for a subrequest, its parent."""
    return request in names or request.partition("/")[0] in names


def _node_selector(taken: Sequence[AllocatedDevice]) -> Object | None:
    """Return a node selector for the nodes that can access all the devices, or None if every node can."""
    term: dict[str, list[Object]] = {}
    for allocated in taken:
        place = allocated.device.place
        if place.get("nodeName"):
            by_name = {"key": "metadata.name", "operator": "In", "values": [place["nodeName"]]}
            return {"nodeSelectorTerms": [{"matchFields": [by_name]}]}
        for device_term in (place.get("nodeSelector") or {}).get("nodeSelectorTerms") or ():
            for kind in ("matchFields", "matchExpressions"):
                merged = term.setdefault(kind, [])
                merged += [requirement for requirement in device_term.get(kind) or () if requirement not in merged]
    term = {kind: requirements for kind, requirements in term.items() if requirements}
    return {"nodeSelectorTerms": [term]} if term else None
