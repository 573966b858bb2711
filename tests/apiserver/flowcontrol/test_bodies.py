"""Flow control's wrapper for request bodies creates no reference cycles."""

import gc
import weakref
from typing import Any

from minik8s.apiserver.flowcontrol.control import FlowControl
from minik8s.apiserver.request import Request


async def test_a_request_is_freed_without_waiting_for_garbage_collection() -> None:
    """Otherwise hundreds of requests, with megabytes each, would stay in memory until the next garbage collection."""

    async def receive() -> Any:
        return {"type": "http.request", "body": b"x", "more_body": False}

    async def nobody(message: Any) -> None:
        """Discard the response."""

    request = Request({"method": "PUT", "path": "/", "headers": [], "query_string": b""}, receive, nobody)
    flows = FlowControl.__new__(FlowControl)  # a body that arrives in time needs no levels
    gc.disable()
    try:
        request.receive = flows._releasing_receive(request)
        passing = weakref.ref(request.receive)
        assert (await request.receive())["body"] == b"x"
        assert passing() is None
    finally:
        gc.enable()
