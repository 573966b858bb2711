"""Watches the Docker engine's container events (``GET /events``).

After a broken connection it resumes behind the last event received.
"""

import asyncio
import logging
import time
from collections.abc import Callable, Iterable, Mapping

import orjson

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.cri.docker.streams import request

logger = logging.getLogger(__name__)

RECONNECT_SECONDS = 1.0
_REPLAY_SECONDS = 5.0

#: ``(action, container id, the container's labels)``
type Handler = Callable[[str, str, dict[str, str]], None]


async def watch(
    endpoint: str, labels: Mapping[str, str], actions: Iterable[str], handle: Handler, *, since: int = 0
) -> None:
    """Call ``handle`` for each event of the containers with these labels, until cancelled. No failure ends the watch.

    ``since`` is the Unix time to begin at; by default, when the engine has subscribed us.
    """
    query = _query(labels, actions)
    if since:
        query["since"] = str(since)
    while True:
        try:
            await _read(endpoint, query, handle)
        except (RuntimeServiceError, OSError, asyncio.IncompleteReadError) as error:
            logger.warning("the Docker engine's event stream broke: %s; reconnecting", error)
        except Exception:
            logger.exception("the Docker engine's event stream failed; reconnecting")
        await asyncio.sleep(RECONNECT_SECONDS)


async def replay(endpoint: str, labels: Mapping[str, str], actions: Iterable[str], handle: Handler) -> None:
    """Call ``handle`` for the past events that the engine still has. It keeps its last 256, until it restarts."""
    query = _query(labels, actions) | {"since": "1", "until": f"{time.time():.9f}"}
    try:
        async with asyncio.timeout(_REPLAY_SECONDS):
            await _read(endpoint, query, handle)
    except (RuntimeServiceError, OSError, asyncio.IncompleteReadError) as error:
        logger.warning("cannot read the Docker engine's past events: %r", error)


def _query(labels: Mapping[str, str], actions: Iterable[str]) -> dict[str, str]:
    filters = {"type": ["container"], "label": [f"{k}={v}" for k, v in labels.items()], "event": list(actions)}
    return {"filters": orjson.dumps(filters).decode()}


async def _read(endpoint: str, query: dict[str, str], handle: Handler) -> None:
    stream = await request(endpoint, "GET", "/events", query)
    try:
        async for line in stream.lines():
            _dispatch(line, query, handle)
    finally:
        stream.close()


def _dispatch(line: bytes, query: dict[str, str], handle: Handler) -> None:
    """Handle one event and move the resume point in ``query`` past it."""
    if not line.strip():
        return
    try:
        event = orjson.loads(line)
        seconds, fraction = divmod(event["timeNano"] + 1, 1_000_000_000)
        query["since"] = f"{seconds}.{fraction:09d}"
        actor = event["Actor"]  # API 1.52 dropped the top-level id, status and from
        handle(event["Action"], actor["ID"], actor.get("Attributes") or {})
    except Exception:
        logger.exception("skipped an event of the Docker engine: %.500r", line)
