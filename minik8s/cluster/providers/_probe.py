"""Probes components that listen on the loopback of another network namespace.

As a program, it takes arguments ``PID=URL``, and prints the health and memory of each process as JSON.
"""

import http.client
import json
import ssl
import sys
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urlsplit

from minik8s.cluster.processes.health import memory
from minik8s.componentbase.linux import netns

_TIMEOUT = 3.0


def health(pid: int, url: str) -> str:
    """Get ``url`` in a process's network. Return ``ok``, also without a URL, or a short description of the failure."""
    if not url:
        return "ok"
    with ThreadPoolExecutor(1) as thread:  # a user cannot return to the machine's network
        return thread.submit(_enter_and_get, pid, url).result()


def _enter_and_get(pid: int, url: str) -> str:
    parts = urlsplit(url)
    connection = http.client.HTTPConnection(parts.netloc, timeout=_TIMEOUT)
    if parts.scheme == "https":  # like a kubelet's probe, it sends no credentials and verifies no certificate
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
        connection = http.client.HTTPSConnection(parts.netloc, timeout=_TIMEOUT, context=context)
    try:
        netns.enter(f"/proc/{pid}/ns/net")
        connection.request("GET", parts.path)
        status = connection.getresponse().status
    except TimeoutError:
        return "no answer"
    except ConnectionRefusedError:
        return "refused"
    except (OSError, http.client.HTTPException) as error:
        return str(error)
    finally:
        connection.close()
    # With --anonymous-auth=false, that the API server answers is all that can be known without credentials.
    return "ok" if status in (http.client.OK, http.client.UNAUTHORIZED) else f"HTTP {status}"


def _describe(argument: str) -> tuple[str, int]:
    pid, _, url = argument.partition("=")
    return health(int(pid), url), memory(int(pid))


if __name__ == "__main__":
    with ThreadPoolExecutor(len(sys.argv)) as threads:
        print(json.dumps(list(threads.map(_describe, sys.argv[1:]))))
