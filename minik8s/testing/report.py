"""Collects diagnostics for a failed test: events, the pods' diagnoses and logs, and the components' errors."""

import contextlib
import datetime
import re
from pathlib import Path
from typing import Any, Protocol

from minik8s.apimachinery.meta import Object
from minik8s.diagnosis import Diagnosis
from minik8s.kubeclient import ApiError
from minik8s.testing.objects import format_event
from minik8s.util.errors import ClusterError

#: The maximum number of lines in each section.
_EVENTS = 40
_POD_LINES = 20
_COMPONENT_LINES = 20
#: A pod may log data, whose lines would bury the failure.
_LONG_LINE = re.compile(r"^(.{500}).+", re.MULTILINE)
#: Matches the start of a warning, an error or a traceback in a component's log.
_WARNING_OR_ERROR = re.compile(r"[WEF]\d{4} |Traceback ")


class _Cluster(Protocol):
    """The part of :class:`testing.cluster.Cluster` that a report reads."""

    namespace: str

    @property
    def own(self) -> object: ...
    @property
    def components(self) -> list[str]: ...
    def operate(self, operation: str) -> Any: ...
    def log_file(self, component: str) -> Path: ...
    def kubectl(self, *arguments: str, timeout: float) -> str: ...
    def why(self, reference: str) -> Diagnosis: ...
    def list(self, kind: str) -> list[Object]: ...


class FailureReporter:
    """Records the time and the log sizes when it is created, and reports what happened in the cluster after that."""

    def __init__(self, cluster: _Cluster) -> None:
        self._cluster = cluster
        self._began = datetime.datetime.now(datetime.UTC).replace(microsecond=0)
        # Kept by path, because a component that starts on demand may have stopped by the time of the report.
        self._logs: dict[str, Path] = {}
        names = []
        with contextlib.suppress(ClusterError):  # mk8s has ended, which the next test's own calls report
            names = cluster.components if cluster.own else []
        for name in names:
            with contextlib.suppress(ClusterError, FileNotFoundError):  # it has just stopped, or has no log yet
                self._logs[name] = cluster.log_file(name)
        self._sizes = {name: log.stat().st_size for name, log in self._logs.items()}

    def sections(self) -> list[tuple[str, str]]:
        """Return the non-empty report sections as ``(heading, text)``. Never raises, so as not to hide the test's own
        failure.
        """
        sections = []
        for heading, collect in (
            ("events", self._events),
            ("pods", self._pods),
            ("warnings and errors of cluster components", self._component_errors),
            ("cluster limitations on this machine", self._limitations),
        ):
            try:
                text = collect()
            except Exception as error:
                text = f"unavailable: {type(error).__name__}: {error}"
            if text:
                scope = f" in namespace {self._cluster.namespace}" if heading in ("events", "pods") else ""
                sections.append((f"{heading}{scope}", text))
        return sections

    def _limitations(self) -> str:
        """Return the host warnings that ``mk8s up`` would print. The plugin starts clusters without printing them."""
        return "\n".join(self._cluster.operate("limitations")) if self._cluster.own else ""

    def _events(self) -> str:
        events = [event for event in self._cluster.list("events") if _timestamp(event) >= self._began.isoformat()[:19]]
        return "\n".join(format_event(event) for event in sorted(events, key=_timestamp)[-_EVENTS:])

    def _pods(self) -> str:
        """Return each pod's diagnosis, and the end of its log unless the diagnosis includes that."""
        parts = []
        for pod in self._cluster.list("pods"):
            name = pod["metadata"]["name"]
            try:
                diagnosis = self._cluster.why(f"pod/{name}")
            except ApiError as error:
                if error.not_found:  # deleted since the list
                    continue
                raise
            parts.append(f"--- {diagnosis.text()}")
            containers = (pod.get("status") or {}).get("containerStatuses") or []
            has_run = any(map(_has_run, containers))
            is_log_shown = len(containers) == 1 and any(finding.log for finding in diagnosis.findings)
            if has_run and not is_log_shown:
                log = self._cluster.kubectl("logs", name, "--all-containers", f"--tail={_POD_LINES}", timeout=10)
                parts.append(log.rstrip())
        return _LONG_LINE.sub(r"\1...", "\n".join(parts))

    def _component_errors(self) -> str:
        parts = []
        for name, size in self._sizes.items():
            log = self._cluster.log_file(name) if name in self._cluster.components else self._logs[name]
            lines = log.read_bytes()[size:].decode(errors="replace").splitlines()
            first = next((number for number, line in enumerate(lines) if _WARNING_OR_ERROR.match(line)), None)
            if first is not None:
                problems = [line for line in lines[first:] if not re.match(r"[ID]\d{4} ", line)]
                parts += [f"--- {name}", *problems[-_COMPONENT_LINES:]]
        return "\n".join(parts)


def _has_run(container_status: Object) -> bool:
    return "waiting" not in (container_status.get("state") or {}) or bool(container_status.get("restartCount"))


def _timestamp(event: Object) -> str:
    return str(event.get("lastTimestamp") or event.get("eventTime") or event["metadata"]["creationTimestamp"])[:19]
