"""Defaulting for pods and pod templates. Upstream: ``pkg/apis/core/v1/defaults.go``.

Defaults are stored, so they must match upstream's exactly. Otherwise a repeated ``kubectl apply`` reports a change,
and controllers that compare templates start a rollout.
"""

import re
from collections.abc import Iterator
from typing import Final

from minik8s.api import podresources
from minik8s.apimachinery import errors, quantity, v1
from minik8s.util.preemption import checkpoint

_FILE_MODE = 0o644
_TOKEN_SECONDS = 3607  # an hour; upstream recognises its injected tokens by the odd remainder
#: With their defaults, more do not fit into the store, and validating them would hold up the API server.
_MAX_CONTAINERS = 50_000
_CONTAINER_LISTS: Final = ("initContainers", "containers", "ephemeralContainers")
_HOST_LABEL = r"[a-zA-Z0-9]+(?:-+[a-zA-Z0-9]+)*"
_PATH_SEGMENT = r"[a-z0-9]+(?:(?:[._]|__|-+)[a-z0-9]+)*"
#: A well-formed image reference whose tag is ``latest``, or that has neither a tag nor a digest.
_LATEST_IMAGE = re.compile(
    rf"(?![a-f0-9]{{64}}$)(?:(?:{_HOST_LABEL}(?:\.{_HOST_LABEL})*|\[[a-fA-F0-9:]+\])(?::[0-9]+)?/)?"
    rf"{_PATH_SEGMENT}(?:/{_PATH_SEGMENT})*"
    r"(?::latest(?:@(?:sha256:[a-f0-9]{64}|sha384:[a-f0-9]{96}|sha512:[a-f0-9]{128}))?)?"
)


def containers_of(spec: v1.PodSpec) -> Iterator[v1.Container]:
    """Yield the init, regular and ephemeral containers of a pod spec."""
    for field in _CONTAINER_LISTS:
        yield from spec.get(field) or ()


def default_template(template: v1.PodTemplateSpec) -> None:
    """Set the defaults of a workload's ``PodTemplateSpec``."""
    default_pod_spec(template.setdefault("spec", {}))
    drop_empty_overhead(template["spec"])


def drop_empty_overhead(spec: v1.PodSpec) -> None:
    if spec.get("overhead") == {}:
        del spec["overhead"]


def default_pod(pod: v1.Pod) -> None:
    """Set the defaults of a Pod, including those that templates omit because adding them would trigger rollouts."""
    spec = pod.setdefault("spec", {})
    default_pod_spec(spec)
    for field in ("containers", "initContainers"):
        for container in spec.get(field) or ():
            resources = container.get("resources") or {}
            if limits := resources.get("limits"):
                resources["requests"] = {**limits, **(resources.get("requests") or {})}
            if spec.get("hostNetwork"):
                for port in container.get("ports") or ():
                    if number := port.get("containerPort"):
                        port.setdefault("hostPort", number)
    spec.setdefault("enableServiceLinks", True)
    if spec.get("terminationGracePeriodSeconds", 0) < 0:
        spec["terminationGracePeriodSeconds"] = 1


def default_pod_level_resources(spec: v1.PodSpec) -> None:
    """Complete a new pod's ``spec.resources`` from its containers. Call after admission, which may add containers.

    A request defaults to the containers' sum, else to the limit. A limit defaults to the containers' sum if each has
    one, but to at least the request. Huge pages need a limit in only one container.
    """
    drop_empty_overhead(spec)
    pod_level = spec.get("resources") or {}
    limits = dict(pod_level.get("limits") or {})
    requests = pod_level.get("requests") or {}
    if not (limits or requests):
        return
    container_limits = podresources.of_containers(spec, "limits")
    for name, amount in container_limits.items():
        if name.startswith("hugepages-") and name not in requests:
            limits.setdefault(name, str(amount))
    container_requests = podresources.of_containers(spec, "requests")
    by_containers = {name: str(amount) for name, amount in container_requests.items() if name in ("cpu", "memory")}
    pod_level["requests"] = {**limits, **by_containers, **requests}

    limited_everywhere = container_limits.keys() & pod_level["requests"].keys()
    for container in containers_of(spec):
        limited_everywhere.intersection_update((container.get("resources") or {}).get("limits") or ())
    for name in sorted(limited_everywhere):
        limits.setdefault(name, str(max(container_limits[name], quantity.parse(pod_level["requests"][name]))))
    if limits:
        pod_level["limits"] = limits


def default_pod_spec(spec: v1.PodSpec) -> None:
    spec.setdefault("dnsPolicy", "ClusterFirst")
    spec.setdefault("restartPolicy", "Always")
    spec.setdefault("securityContext", {})
    spec.setdefault("terminationGracePeriodSeconds", 30)
    spec.setdefault("schedulerName", "default-scheduler")
    # These fields are aliases; set both if either is given.
    account = spec.get("serviceAccountName") or spec.get("serviceAccount")
    if account:
        spec["serviceAccountName"] = account
        spec["serviceAccount"] = account
    for volume in spec.get("volumes") or ():
        checkpoint()
        _default_volume(volume)
    for count, container in enumerate(containers_of(spec), 1):
        if count > _MAX_CONTAINERS:
            raise errors.too_large(f"a pod with more than {_MAX_CONTAINERS} containers cannot be stored")
        _default_container(container)
    pod_level = spec.get("resources") or {}
    for amounts in (spec.get("overhead"), pod_level.get("limits"), pod_level.get("requests")):
        if amounts:
            round_resources(amounts)


def _default_container(container: v1.Container) -> None:
    checkpoint()
    if not container.get("imagePullPolicy"):
        container["imagePullPolicy"] = _pull_policy(container.get("image", ""))
    container.setdefault("terminationMessagePath", "/dev/termination-log")
    container.setdefault("terminationMessagePolicy", "File")
    for port in container.get("ports") or ():
        port.setdefault("protocol", "TCP")
    for variable in container.get("env") or ():
        reference = (variable.get("valueFrom") or {}).get("fieldRef")
        if reference is not None:
            reference.setdefault("apiVersion", "v1")
    for name in ("livenessProbe", "readinessProbe", "startupProbe"):
        if name in container:
            _default_probe(container[name])
    for handler in (container.get("lifecycle") or {}).values():
        if isinstance(handler, dict) and "httpGet" in handler:
            _default_http_get(handler["httpGet"])
    resources = container.setdefault("resources", {})
    for field in ("limits", "requests"):
        if amounts := resources.get(field):
            round_resources(amounts)


def _default_probe(probe: v1.Probe) -> None:
    probe.setdefault("timeoutSeconds", 1)
    probe.setdefault("periodSeconds", 10)
    probe.setdefault("successThreshold", 1)
    probe.setdefault("failureThreshold", 3)
    if "httpGet" in probe:
        _default_http_get(probe["httpGet"])
    if "grpc" in probe:
        probe["grpc"].setdefault("service", "")


def _default_http_get(action: v1.HTTPGetAction) -> None:
    if not action.get("path"):
        action["path"] = "/"
    action.setdefault("scheme", "HTTP")


def _pull_policy(image: str) -> str:
    """Return the default pull policy: Always for the ``latest`` tag, explicit or implied, else IfNotPresent."""
    return "Always" if _LATEST_IMAGE.fullmatch(image) else "IfNotPresent"


_SOURCES_WITH_FILE_MODE: Final = ("secret", "configMap", "downwardAPI", "projected")


def _default_volume(volume: v1.Volume) -> None:
    if len(volume) == 1 and "name" in volume:
        volume["emptyDir"] = {}
    for source in _SOURCES_WITH_FILE_MODE:
        if source in volume:
            volume[source].setdefault("defaultMode", _FILE_MODE)
    if "hostPath" in volume:
        volume["hostPath"].setdefault("type", "")
    if "projected" in volume and volume["projected"] != TOKEN_PROJECTION:
        for projection in volume["projected"].get("sources") or ():
            if "serviceAccountToken" in projection:
                projection["serviceAccountToken"].setdefault("expirationSeconds", 3600)
            _default_downward_api(projection.get("downwardAPI"))
    _default_downward_api(volume.get("downwardAPI"))
    default_network_volume(volume)
    template = (volume.get("ephemeral") or {}).get("volumeClaimTemplate")
    if template is not None:
        template.setdefault("spec", {}).setdefault("volumeMode", "Filesystem")
    if "image" in volume and not volume["image"].get("pullPolicy"):
        volume["image"]["pullPolicy"] = _pull_policy(volume["image"].get("reference", ""))


def _default_downward_api(source: v1.DownwardAPIVolumeSource | v1.DownwardAPIProjection | None) -> None:
    for item in (source or {}).get("items") or ():
        if "fieldRef" in item:
            item["fieldRef"].setdefault("apiVersion", "v1")


def default_network_volume(volume: v1.Volume | v1.PersistentVolumeSpec) -> None:
    """Set the defaults of the in-tree network volume sources, in a pod's volume or a PersistentVolume's spec."""
    if (iscsi := volume.get("iscsi")) is not None:
        iscsi.setdefault("iscsiInterface", "default")
    if (rbd := volume.get("rbd")) is not None:
        rbd.setdefault("pool", "rbd")
        rbd.setdefault("user", "admin")
        rbd.setdefault("keyring", "/etc/ceph/keyring")
    if (disk := volume.get("azureDisk")) is not None:
        disk.setdefault("readOnly", False)
        disk.setdefault("cachingMode", "ReadWrite")
        disk.setdefault("fsType", "ext4")
        disk.setdefault("kind", "Shared")
    if (scale_io := volume.get("scaleIO")) is not None:
        scale_io.setdefault("storageMode", "ThinProvisioned")
        scale_io.setdefault("fsType", "xfs")


def round_resources(amounts: dict[str, str]) -> None:
    """Round resource quantities up to milli precision, in place."""
    for name, amount in amounts.items():
        if isinstance(amount, str) and amount.endswith(("u", "n")):
            parsed = quantity.parse(amount)
            amounts[name] = str(quantity.Quantity(parsed.milli_value, -3, parsed.format))


def token_projection() -> v1.ProjectedVolumeSource:
    """Return the projected volume source that the ServiceAccount plugin adds to nearly every pod."""
    namespace: v1.DownwardAPIVolumeFile = {
        "path": "namespace",
        "fieldRef": {"apiVersion": "v1", "fieldPath": "metadata.namespace"},
    }
    return {
        "defaultMode": _FILE_MODE,
        "sources": [
            {"serviceAccountToken": {"expirationSeconds": _TOKEN_SECONDS, "path": "token"}},
            {"configMap": {"name": "kube-root-ca.crt", "items": [{"key": "ca.crt", "path": "ca.crt"}]}},
            {"downwardAPI": {"items": [namespace]}},
        ],
    }


#: Only to compare with. It has its defaults, is valid and draws no warning, so an equal source needs no checks.
TOKEN_PROJECTION = token_projection()
