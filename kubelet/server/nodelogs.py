"""``/logs/``: serves the node's log directory for browsing (``nodes/NAME/proxy/logs/``).

As upstream serves ``/var/log``, a directory is a page of links and a file is plain text. Symlinks are not followed,
since anyone who can write there could use one to expose the rest of the machine.
"""

import asyncio
import os
import stat
from collections.abc import AsyncIterator, Awaitable, Callable
from html import escape
from pathlib import Path
from urllib.parse import quote

from starlette.requests import Request
from starlette.responses import HTMLResponse, PlainTextResponse, RedirectResponse, Response, StreamingResponse

from minik8s.kubelet.cri.shim import paths

_CHUNK = 64 * 1024


def handler(folder: Path) -> Callable[[Request], Awaitable[Response]]:
    """Return the handler of the route ``/logs/{path:path}``."""

    async def serve(request: Request) -> Response:
        path = request.path_params["path"]
        try:
            descriptor = paths.beneath(str(folder), path)
        except PermissionError:
            return PlainTextResponse("403 Forbidden\n", status_code=403)
        except OSError, ValueError:  # ValueError: a NUL byte in the name
            return PlainTextResponse("404 page not found\n", status_code=404)
        try:
            mode = os.fstat(descriptor).st_mode
            opened = paths.by_descriptor(descriptor)
            if stat.S_ISDIR(mode):
                if path and not path.endswith("/"):
                    return RedirectResponse(f"{quote(path.rpartition('/')[2])}/", status_code=301)
                return HTMLResponse(_page(opened))
            if not stat.S_ISREG(mode):
                return PlainTextResponse("404 page not found\n", status_code=404)
            return StreamingResponse(_content(os.open(opened, os.O_RDONLY | os.O_CLOEXEC)), media_type="text/plain")
        except PermissionError:
            return PlainTextResponse("403 Forbidden\n", status_code=403)
        finally:
            os.close(descriptor)

    return serve


def _page(folder: str) -> str:
    with os.scandir(folder) as entries:
        names = sorted(entry.name + "/" * entry.is_dir(follow_symlinks=False) for entry in entries)
    links = "".join(f'<a href="{quote(f"./{name}")}">{escape(name)}</a>\n' for name in names)
    return f"<!doctype html>\n<pre>\n{links}</pre>\n"


async def _content(fd: int) -> AsyncIterator[bytes]:
    with open(fd, "rb") as file:
        while data := file.read(_CHUNK):
            yield data
            await asyncio.sleep(0)  # a long log must not delay probes
