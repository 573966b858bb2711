"""kube-apiserver flags that envtest suites pass, and that have no effect here.

A value that matches this server's behaviour is accepted. Any other is rejected with an error, so that a suite
cannot pass while wrongly assuming that it has switched a feature on or off.
"""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from minik8s.apimachinery.resources import RESOURCES
from minik8s.componentbase import upstream
from minik8s.componentbase.flags import boolean, flag, parts, period

_TUNING = "accepted for kube-apiserver, which it tunes; it has no effect here"


def _switches(check: Callable[[str, bool], bool]) -> Callable[[str], str]:
    """Return a parser of ``NAME=true,NAME=false`` that refuses each switch for which ``check`` is false."""

    def read(text: str) -> str:
        refused = []
        for part in parts(text):
            name, _, value = part.partition("=")
            if not check(name.strip(), boolean(value.strip() or "true")):
                refused.append(part)
        if refused:
            remedy = "leave that out, or run upstream's API server, as with mk8s up --kubernetes-version"
            raise ValueError(f"not supported: {', '.join(refused)}; {remedy}; docs/user/envtest.md says what ours has")
        return text

    return read


def _gate_matches(name: str, enabled: bool) -> bool:
    return upstream.check_gate(name, enabled)


def _api_matches(name: str, enabled: bool) -> bool:
    if name in ("api/all", "api/ga"):
        return enabled
    served = any(name in (row.api_version, f"{row.api_version}/{row.plural}") for row in RESOURCES)
    return enabled == (served or name == "api/v1")


def _fixed(value: str) -> Any:
    """Declare a flag that accepts only ``value``, which is this server's fixed behaviour."""

    def read(text: str) -> str:
        if text.lower() != value:
            raise ValueError(f"not supported: {text}; only {value} is")
        return value

    return flag(value, "accepted for kube-apiserver, with this value only", read=read)


@dataclass(frozen=True, kw_only=True)
class UpstreamFlags:
    """The ignored flags. Nothing reads these fields; parsing them validates them."""

    feature_gates: str = flag(
        "", "NAME=true or NAME=false, accepted if that is so anyway", read=_switches(_gate_matches)
    )
    runtime_config: str = flag(
        "", "api/all=true, or GROUP/VERSION=true or false if that is so anyway", read=_switches(_api_matches)
    )
    contention_profiling: str = _fixed("false")
    default_not_ready_toleration_seconds: str = _fixed("300")
    default_unreachable_toleration_seconds: str = _fixed("300")
    enable_aggregator_routing: str = _fixed("true")
    enable_garbage_collector: str = _fixed("true")
    enable_priority_and_fairness: str = _fixed("true")
    logging_format: str = _fixed("text")
    profiling: str = _fixed("false")
    service_account_lookup: str = _fixed("true")
    storage_backend: str = _fixed("etcd3")
    storage_media_type: str = _fixed("application/json")
    watch_cache: str = _fixed("true")
    default_watch_cache_size: int = flag(100, _TUNING)
    delete_collection_workers: int = flag(1, _TUNING)
    etcd_count_metric_poll_period: float = period("1m", _TUNING)
    etcd_db_metric_poll_interval: float = period("30s", _TUNING)
    lease_reuse_duration_seconds: int = flag(60, _TUNING)
    log_flush_frequency: float = period("5s", _TUNING)
    watch_cache_sizes: str = flag("", _TUNING)
