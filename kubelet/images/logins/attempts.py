"""Repeats a pull with each of the user's logins, so that an expired one blocks no image that is available without."""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Collection

from minik8s.api.pullcauses import PullCause
from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.images.logins import sources

log = logging.getLogger(__name__)


async def with_logins[T](
    name: str,
    pull: Callable[[dict[str, str] | None], Awaitable[T]],
    refusals: Collection[PullCause | None] = (PullCause.DENIED,),
) -> T:
    """Call ``pull`` with each of the user's logins for ``REGISTRY[/REPOSITORY]``, and at last with none.

    Return the first result. A failure whose cause is not among ``refusals`` ends the attempts. The error that is
    raised is the last one, and its message names each login that was used.
    """
    failures: list[str] = []
    logins = sources.find(sources.files(sources.DOCKER_FILES), name, failures)
    while True:
        login = await asyncio.to_thread(next, logins, None)
        try:
            return await pull(login.credentials if login else None)
        except RuntimeServiceError as error:
            is_refused = error.pull_cause in refusals
            if login and is_refused:
                failures.append(f"with {login}: {error} (if it has expired, {login.remedy})")
                log.warning("cannot pull %s %s", name, failures[-1])
                continue
            depends_on_login = login and error.pull_cause in (PullCause.NOT_FOUND, PullCause.RATE_LIMITED)
            if failures or depends_on_login:
                attempt = f"with {login}" if login else "without a login"
                error.args = ("; ".join([*failures, f"{attempt}: {error}"]),)
            raise
