"""Probes components that listen on the loopback of another network namespace.

As a program, it takes arguments ``PID=URL``, and prints the health and memory of each process as JSON.
"""

import asyncio
import json
import sys
from concurrent.futures import ThreadPoolExecutor

from minik8s.cluster.processes.health import memory
from minik8s.net import healthcheck
from minik8s.net.tls import unverified
from minik8s.util.linux import netns

_TIMEOUT = 3.0


def health(pid: int, url: str) -> str:
    """Get ``url`` in a process's network. Return ``ok``, also without a URL, or a short description of the failure."""
    if not url:
        return healthcheck.OK
    with ThreadPoolExecutor(1) as thread:  # a user cannot return to the machine's network
        return thread.submit(_enter_and_get, pid, url).result()


def _enter_and_get(pid: int, url: str) -> str:
    try:
        netns.enter(f"/proc/{pid}/ns/net")
    except OSError as error:
        return str(error)
    # Like a kubelet's probe, it sends no credentials and verifies nothing.
    return asyncio.run(healthcheck.check(url, unverified.context(), _TIMEOUT)).anonymous_summary


def _describe(argument: str) -> tuple[str, int]:
    pid, _, url = argument.partition("=")
    return health(int(pid), url), memory(int(pid))


if __name__ == "__main__":
    with ThreadPoolExecutor(len(sys.argv)) as threads:
        print(json.dumps(list(threads.map(_describe, sys.argv[1:]))))
