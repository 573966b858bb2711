"""``/images/ID``: POST loads a control plane's image archive, and GET says ``missing``, ``loading`` or ``loaded``.

Like ``exec``, it needs access to this node's ``proxy`` subresource, which no node's credential has. A loaded archive
leaves the file ``archives/ID`` in the image store. That is empty, or with ``keep=true`` a copy to pass on.
A GET with the archive's ``size`` fails if it would not fit. An archive that is sent to ``ID.thin`` omits layers, which
are added here.
"""

import asyncio
import contextlib
import re
from pathlib import Path
from typing import BinaryIO

from starlette.requests import ClientDisconnect, Request
from starlette.responses import PlainTextResponse, Response

from minik8s.images import layout, requests
from minik8s.kubelet.cri.native.places import default_store
from minik8s.kubelet.options import Options
from minik8s.kubelet.server.lookup import RequestError
from minik8s.util import wait
from minik8s.util.host import diskspace, statefile, system

_ID = re.compile(r"[0-9a-f]{1,64}")
_THIN = ".thin"
#: Seconds without data after which a sender counts as dead.
_IDLE_TIMEOUT = 60.0


class ArchiveLoader:
    """Loads one archive at a time, so that the last to arrive decides what a tag means."""

    def __init__(self, options: Options) -> None:
        self._options = options
        self._turn = asyncio.Lock()
        self._loading: list[str] = []

    async def answer(self, request: Request) -> Response:
        archive = request.path_params["id"].removesuffix(_THIN)
        is_thin = request.path_params["id"].endswith(_THIN)
        if not _ID.fullmatch(archive):
            raise RequestError(400, "an archive's ID is hexadecimal")
        file = Path(default_store(self._options.root_dir), layout.ARCHIVES, archive)
        keep = request.query_params.get("keep") == "true"
        if request.method != "POST":
            if file.exists() and (not keep or file.stat().st_size):
                return PlainTextResponse("loaded")
            size = request.query_params.get("size", "")
            copies = 2 if keep else 1  # its layers take at least as much as the archive
            if size.isdecimal() and (shortage := diskspace.shortage(file.parent, copies * int(size))):
                raise RequestError(507, f"the image does not fit: {shortage}")
            return PlainTextResponse("loading" if archive in self._loading else "missing")
        self._loading.append(archive)
        try:
            async with self._turn:
                file.parent.mkdir(parents=True, exist_ok=True)
                with statefile.writing(file) as copy:
                    command = self._command(request, complete=copy.name if is_thin else "")
                    output = await self._load(request, command, copy if keep and not is_thin else None)
                    if not keep:
                        copy.truncate(0)
                    await asyncio.to_thread(system.sync, copy.fileno())  # so that the last sync does not block
        except ClientDisconnect, TimeoutError:
            raise RequestError(400, "the archive is incomplete") from None
        except OSError as error:
            raise RequestError(507, f"cannot record the archive: {error}") from None
        finally:
            self._loading.remove(archive)
        return PlainTextResponse(output)

    async def _load(self, request: Request, command: list[str], copy: BinaryIO | None) -> bytes:
        """Pipe the body into a process of its own, so that unpacking costs the kubelet neither time nor memory."""
        pipe = asyncio.subprocess.PIPE
        process = await asyncio.create_subprocess_exec(*command, stdin=pipe, stdout=pipe, stderr=pipe)
        assert process.stdin is not None
        chunks = request.stream()
        try:
            while chunk := await wait.within(anext(chunks, b""), _IDLE_TIMEOUT):
                if copy:
                    copy.write(chunk)
                if not process.stdin.is_closing():
                    with contextlib.suppress(ConnectionError):  # it needs no more, or has failed and says why
                        process.stdin.write(chunk)
                        await process.stdin.drain()
            process.stdin.close()
            output, errors = await process.communicate()
        finally:
            if process.returncode is None:
                process.kill()
                await process.wait()
        if process.returncode:
            raise RequestError(422, errors.decode(errors="replace").strip().removeprefix("error: "))
        return output

    def _command(self, request: Request, complete: str) -> list[str]:
        options = self._options
        is_native = options.runtime_endpoint.startswith("native:")
        store = options.image_dir or default_store(options.root_dir)
        on_host = request.query_params.get("onHost") == "true"
        if on_host and not is_native:
            raise RequestError(400, "this node's runtime needs an image on mk8s.local/host to be built there")
        target = requests.Target(store) if is_native else requests.Target(engine=options.runtime_endpoint)
        load = requests.Load("/dev/stdin", request.query_params.get("tag", ""), on_host, complete)
        return requests.command(target, load)
