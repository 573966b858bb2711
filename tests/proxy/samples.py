"""Sample Services and endpoints, and the folder of their golden rules."""

from pathlib import Path

from minik8s.proxy.endpoint import Endpoint
from minik8s.proxy.service import ServicePort

DATA = Path(__file__).parent / "testdata"
WEB = ServicePort("default/web", "", "tcp", "10.96.0.10", 80)


def endpoint(last: int, **changes: bool) -> Endpoint:
    given = {"local": False, "ready": True, "serving": True, "terminating": False, **changes}
    return Endpoint(f"10.244.0.{last}", 8080, **given)
