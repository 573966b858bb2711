"""Runs upstream's scheduler or controller manager once the node's API server is ready. The arguments are its command.

The kubelet starts all static pods at once, and client-go would back off for seconds after its first failed requests.
"""

import contextlib
import os
import ssl
import sys

from minik8s.kubeclient.transport.blocking import BlockingClient
from minik8s.kubeclient.transport.wire import TransportError
from minik8s.util import wait
from minik8s.util.host import programs

_PORT = 6443
#: After that, the component starts anyway, and its log tells what is wrong.
_TIMEOUT = 60.0


def main(command: list[str]) -> None:
    program, *flags = command
    # Up to 1.23, these also serve plain HTTP on all addresses, unless told not to. Later releases refuse the flag.
    if not programs.run([program, "--port=0", "--version"]).code:
        flags.insert(0, "--port=0")
    with contextlib.suppress(StopIteration):
        _wait_for_api().send(None)  # a blocking client needs no event loop
    os.execv(program, [program, *flags])


async def _wait_for_api() -> None:
    """Wait until the server is ready, or refuses anonymous requests and so cannot say."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE  # nothing secret is sent, and the answer only ends the wait
    client = BlockingClient(f"https://127.0.0.1:{_PORT}", lambda: context)
    for _ in wait.attempts(_TIMEOUT, 0.1):
        with contextlib.suppress(TransportError):
            if (await client.request("GET", "/readyz", timeout=5)).status_code in (200, 401):
                break
    await client.close()


if __name__ == "__main__":
    main(sys.argv[1:])
