"""The facts about a failing probe."""

import re
from typing import override

from minik8s.apimachinery.meta import Object


class Probe:
    """A container's failing ``liveness``, ``readiness`` or ``startup`` probe. ``failure`` may be empty."""

    def __init__(self, container: Object, kind: str, failure: str) -> None:
        self.kind = kind
        self.failure = failure
        self.spec: Object = container.get(f"{kind}Probe") or {}
        self.handler = next((each for each in ("httpGet", "tcpSocket", "grpc") if each in self.spec), "exec")
        self.action: Object = self.spec.get(self.handler) or {}
        named = {port.get("name"): port["containerPort"] for port in container.get("ports") or ()}
        port = self.action.get("port", 0)
        #: 0 if it has no port, or names one that is not declared.
        self.port: int = named.get(port, 0) if isinstance(port, str) else port
        status = re.search(r"statuscode: (\d+)", failure)
        #: The HTTP status with which it failed, or 0.
        self.code = int(status[1]) if status else 0

    def field(self, name: str) -> str:
        """Return the path of a field of its handler, within the container."""
        return f"{self.kind}Probe.{self.handler}.{name}"

    @override
    def __str__(self) -> str:
        actions = {
            "httpGet": f"GET {self.action.get('path', '/')} on port {self.action.get('port')}",
            "exec": f"runs {' '.join(self.action.get('command') or ())}",
        }
        action = actions.get(self.handler, f"connects to port {self.action.get('port')}")
        timing = f"every {self.spec.get('periodSeconds', 10)}s after {self.spec.get('initialDelaySeconds', 0)}s"
        return f"{self.kind}Probe: {action}, {timing}"
