"""Connects to a host name without tying the process to its lookup.

An event loop's own lookups cannot be cancelled. While the resolver is silent they occupy its few threads, and the
loop cannot close. Docker passes the name of a stopped container on to the machine's resolver, which may be offline.
"""

import asyncio
import ipaddress
import socket
import ssl
import threading
from concurrent.futures import Future

#: The lookups that are running. A caller who has given up and tries again joins the earlier one.
_running: dict[str, Future[list[str]]] = {}


async def open_connection(
    host: str, port: int, context: ssl.SSLContext | None
) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    """Like ``asyncio.open_connection``: try the host's addresses in turn, and raise the last one's error."""
    server_hostname = host if context else None
    *first, last = await _addresses(host)
    for address in first:
        try:
            return await asyncio.open_connection(address, port, ssl=context, server_hostname=server_hostname)
        except ssl.SSLError:
            raise
        except OSError:
            continue
    return await asyncio.open_connection(last, port, ssl=context, server_hostname=server_hostname)


async def _addresses(host: str) -> list[str]:
    try:
        ipaddress.ip_address(host)
    except ValueError:
        lookup = _running.get(host) or _start(host)
        return await asyncio.wrap_future(lookup)
    return [host]


def _start(host: str) -> Future[list[str]]:
    lookup: Future[list[str]] = Future()
    lookup.set_running_or_notify_cancel()  # so that no caller's cancellation ends it
    _running[host] = lookup
    threading.Thread(target=_look_up, args=(host, lookup), name="lookup", daemon=True).start()
    return lookup


def _look_up(host: str, lookup: Future[list[str]]) -> None:
    try:
        answers = socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)
    except (OSError, UnicodeError) as error:
        del _running[host]
        lookup.set_exception(error)
    else:
        del _running[host]
        lookup.set_result([str(address[0]) for *_, address in answers])
