"""Translates a KubeletConfiguration (``kubelet.config.k8s.io/v1beta1``) given with ``--config`` into flags.

A field that has no equivalent flag in ``_FLAGS`` is rejected rather than silently ignored.
"""

from collections.abc import Callable, Mapping
from typing import Any

_VERSION = "kubelet.config.k8s.io/v1beta1"


def _text(value: Any) -> str:
    if isinstance(value, dict | list) or value is None:
        raise ValueError("want a single value")
    return str(value).lower() if isinstance(value, bool) else str(value)


def _list(value: Any, format_value: Callable[[Any], str] = _text) -> str:
    if not isinstance(value, list):
        raise ValueError("want a list")
    return ",".join(map(format_value, value))


def _map(separator: str) -> Callable[[Any], str]:
    """Return a formatter that writes a mapping as comma-separated ``key<separator>value`` pairs."""

    def format_value(value: Any) -> str:
        if not isinstance(value, dict):
            raise ValueError("want a mapping")
        return ",".join(f"{key}{separator}{_text(item)}" for key, item in value.items())

    return format_value


def _taint(taint: Any) -> str:
    if not isinstance(taint, dict) or not {"key", "effect"} <= taint.keys() <= {"key", "value", "effect"}:
        raise ValueError("want key, value and effect")
    return f"{taint['key']}={taint.get('value') or ''}:{taint['effect']}"


def _period(value: Any) -> str:
    if not isinstance(value, dict) or value.keys() != {"priority", "shutdownGracePeriodSeconds"}:
        raise ValueError("want priority and shutdownGracePeriodSeconds")
    return f"{value['priority']}={value['shutdownGracePeriodSeconds']}"


def _headers(value: Any) -> str:
    if not isinstance(value, dict) or not all(isinstance(values, list) for values in value.values()):
        raise ValueError("want a list for each header")
    headers = []
    for name, values in value.items():
        headers += [f"{name}:{_text(item)}" for item in values]
    return ",".join(headers)


#: Field -> its flag, and the function that formats its value.
_FLAGS: dict[str, tuple[str, Callable[[Any], str]]] = {
    "address": ("address", _text),
    "port": ("port", _text),
    "tlsCertFile": ("tls-cert-file", _text),
    "tlsPrivateKeyFile": ("tls-private-key-file", _text),
    "authentication.x509.clientCAFile": ("client-ca-file", _text),
    "authentication.anonymous.enabled": ("anonymous-auth", _text),
    "authentication.webhook.enabled": ("authentication-token-webhook", _text),
    "authorization.mode": ("authorization-mode", _text),
    "containerRuntimeEndpoint": ("container-runtime-endpoint", _text),
    "staticPodPath": ("pod-manifest-path", _text),
    "fileCheckFrequency": ("file-check-frequency", _text),
    "staticPodURL": ("manifest-url", _text),
    "staticPodURLHeader": ("manifest-url-header", _headers),
    "httpCheckFrequency": ("http-check-frequency", _text),
    "clusterDomain": ("cluster-domain", _text),
    "clusterDNS": ("cluster-dns", _list),
    "resolvConf": ("resolv-conf", _text),
    "podCIDR": ("pod-cidr", _text),
    "maxPods": ("max-pods", _text),
    "cpuManagerPolicy": ("cpu-manager-policy", _text),
    "reservedSystemCPUs": ("reserved-cpus", _text),
    "podPidsLimit": ("pod-max-pids", _text),
    "seccompDefault": ("seccomp-default", _text),
    "registerWithTaints": ("register-with-taints", lambda value: _list(value, _taint)),
    "nodeStatusUpdateFrequency": ("node-status-update-frequency", _text),
    "allowedUnsafeSysctls": ("allowed-unsafe-sysctls", _list),
    "evictionHard": ("eviction-hard", _map("<")),
    "evictionSoft": ("eviction-soft", _map("<")),
    "evictionSoftGracePeriod": ("eviction-soft-grace-period", _map("=")),
    "evictionMaxPodGracePeriod": ("eviction-max-pod-grace-period", _text),
    "evictionMinimumReclaim": ("eviction-minimum-reclaim", _map("=")),
    "evictionPressureTransitionPeriod": ("eviction-pressure-transition-period", _text),
    "imageGCHighThresholdPercent": ("image-gc-high-threshold", _text),
    "imageGCLowThresholdPercent": ("image-gc-low-threshold", _text),
    "imageMinimumGCAge": ("minimum-image-ttl-duration", _text),
    "shutdownGracePeriod": ("shutdown-grace-period", _text),
    "shutdownGracePeriodCriticalPods": ("shutdown-grace-period-critical-pods", _text),
    "shutdownGracePeriodByPodPriority": ("shutdown-grace-period-by-pod-priority", lambda value: _list(value, _period)),
    "containerLogMaxSize": ("container-log-max-size", _text),
    "containerLogMaxFiles": ("container-log-max-files", _text),
}
#: Fields in which zero stands for the default, as upstream. kubeadm writes them so.
_ZERO_IS_DEFAULT = ("fileCheckFrequency", "httpCheckFrequency", "nodeStatusUpdateFrequency")
#: Fields that only contain other fields.
_GROUPS = {path.rpartition(".")[0] for path in _FLAGS} | {"authentication"}


def flags(document: Mapping[str, Any]) -> dict[str, str]:
    """Return the flags equivalent to a KubeletConfiguration. Raises ValueError naming the invalid field."""
    if document.get("apiVersion") != _VERSION:
        raise ValueError(f"apiVersion: want {_VERSION}")
    return _group_flags("", {key: value for key, value in document.items() if key not in ("apiVersion", "kind")})


def _group_flags(group: str, fields: Mapping[str, Any]) -> dict[str, str]:
    """Translate the fields under the dotted prefix ``group``, descending into nested groups."""
    arguments: dict[str, str] = {}
    for key, value in fields.items():
        path = f"{group}{key}"
        if path in _GROUPS and isinstance(value, dict):
            arguments |= _group_flags(f"{path}.", value)
        elif path not in _FLAGS:
            raise ValueError(f"{path} is not supported")
        elif not (path in _ZERO_IS_DEFAULT and value == "0s"):
            flag, format_value = _FLAGS[path]
            try:
                arguments[flag] = format_value(value)
            except ValueError as error:
                raise ValueError(f"{path}: {error}") from None
    return arguments
