"""Runs upstream's scheduler or controller manager once the node's API server is ready. The arguments are its command.

The kubelet starts all static pods at once, and client-go would back off for seconds after its first failed requests.
"""

import asyncio
import os
import sys

from minik8s.net import healthcheck
from minik8s.net.tls import unverified
from minik8s.util import wait
from minik8s.util.host import programs

_PORT = 6443
#: After that, the component starts anyway, and its log tells what is wrong.
_TIMEOUT = 60.0
_REQUEST_TIMEOUT = 5.0


def main(command: list[str]) -> None:
    program, *flags = command
    # Up to 1.23, these also serve plain HTTP on all addresses, unless told not to. Later releases refuse the flag.
    if not programs.run([program, "--port=0", "--version"]).code:
        flags.insert(0, "--port=0")
    asyncio.run(_wait_for_api())
    os.execv(program, [program, *flags])


async def _wait_for_api() -> None:
    """Wait until the server is ready, or refuses anonymous requests and so cannot say."""
    tls = unverified.context()  # nothing secret is sent, and the answer only ends the wait
    async for _ in wait.AsyncAttempts(_TIMEOUT, 0.1):
        health = await healthcheck.check(f"https://127.0.0.1:{_PORT}/readyz", tls, _REQUEST_TIMEOUT)
        if health.anonymous_summary == healthcheck.OK:
            return


if __name__ == "__main__":
    main(sys.argv[1:])
