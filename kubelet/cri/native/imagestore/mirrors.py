"""Tries a registry's mirrors and then the registry, each with the user's logins. Importing this loads httpx."""

import logging
from collections.abc import Awaitable, Callable
from functools import partial
from urllib.parse import urlsplit

from minik8s.images.errors import RuntimeServiceError
from minik8s.images.references import Reference
from minik8s.kubelet.cri.native.imagestore import hosts
from minik8s.kubelet.cri.native.imagestore.registry import Registry
from minik8s.kubelet.images.logins import attempts

logger = logging.getLogger(__name__)


async def from_any[T](
    reference: Reference, fetch: Callable[[Registry], Awaitable[T]], auth: dict[str, str] | None = None
) -> T:
    """Return what ``fetch`` gets from the first server that has it. Only the registry sees ``auth``, never a mirror."""

    async def attempt(endpoint: hosts.Endpoint | None, login: dict[str, str] | None) -> T:
        async with Registry(reference, login, endpoint) as registry:
            return await fetch(registry)

    mirrors, server = hosts.servers(reference)
    for mirror in mirrors:
        try:
            return await attempts.with_logins(urlsplit(mirror.url).netloc, partial(attempt, mirror))
        except RuntimeServiceError as error:
            logger.warning("mirror %s does not serve %s: %s", mirror.url, reference, error)
    return await (attempt(server, auth) if auth else attempts.with_logins(reference.name, partial(attempt, server)))
