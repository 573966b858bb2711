"""Calls the Docker Engine API. The ``docker`` package is synchronous, so each of its calls runs in a thread.

Each method of the API has a queue of its own. A list of containers thus never waits for starts, removals or loads.
"""

import asyncio
import re
from collections import defaultdict
from collections.abc import Callable
from functools import partial
from typing import IO, Any
from urllib.parse import quote

import docker
import orjson

from minik8s.images.errors import ImageNotFound, RuntimeServiceError
from minik8s.kubelet import unwanted
from minik8s.kubelet.cri.docker.streams import EngineStream, get_json, request
from minik8s.kubelet.criapi import NotFound
from minik8s.kubelet.images import progress
from minik8s.kubelet.images.logins import attempts
from minik8s.util.threads import ThreadPerJob

_CALLS_PER_METHOD = 8
_TIMEOUT_SECONDS = 120
_STALLED_SECONDS = 300.0  # a pull without any progress for this long is cancelled, as containerd's default has it
_DOWNLOADED = ("Verifying Checksum", "Download complete", "Extracting", "Pull complete")
_COLLECTED_PARENT = re.compile(r"parent snapshot \S+ does not exist")


def _major_minor(version: str) -> tuple[int, ...]:
    """Parse the major and minor number of a version."""
    return tuple(map(int, re.findall(r"\d{1,9}", version)[:2]))


def _stream_error(message: dict[str, Any]) -> str:
    """Return the error in a message of a progress stream, or "". ``error`` is deprecated since API 1.48."""
    return str((message.get("errorDetail") or {}).get("message") or message.get("error") or "")


def _track_progress(message: dict[str, Any], tracker: progress.PullProgress) -> None:
    layer = message.get("id", "")
    status = message.get("status")
    detail = message.get("progressDetail") or {}
    if status == "Downloading" and detail.get("total"):
        tracker.expect(layer, detail["total"])
        tracker.advance(layer, detail.get("current", 0))
    elif status in _DOWNLOADED:
        tracker.advance(layer)


class Engine:
    """A client of one Docker or Podman engine. Call :meth:`start` first."""

    def __init__(self, endpoint: str) -> None:
        self.endpoint = endpoint.removeprefix("docker+")
        self.version = ""
        self.api_version = ""
        self.kernel_version = ""
        self.is_podman = False
        self._info: dict[str, Any] = {}
        self._api: Any = None
        self._threads: ThreadPerJob | None = None
        self._turns: defaultdict[str, asyncio.Semaphore] = defaultdict(lambda: asyncio.Semaphore(_CALLS_PER_METHOD))

    async def start(self) -> None:
        """Connect to the engine; raise :class:`RuntimeServiceError` if it is unreachable."""
        self._threads = ThreadPerJob()
        try:
            async with asyncio.timeout(_TIMEOUT_SECONDS):
                stream = await request(self.endpoint, "GET", "/version")
                try:
                    info = orjson.loads(b"".join([data async for data in stream.body()]))
                finally:
                    stream.close()
            self.version = info["Version"]
            self.api_version = info["ApiVersion"]
        except (OSError, ValueError, LookupError, EOFError) as error:
            raise RuntimeServiceError(f"{self.endpoint} does not answer as a Docker engine: {error!r}") from error
        self.kernel_version = info.get("KernelVersion", "")
        self.is_podman = any(part.get("Name") == "Podman Engine" for part in info.get("Components") or ())
        self._api = await self._in_thread("connect", self._connect)

    def _connect(self) -> Any:
        try:
            api = docker.APIClient(self.endpoint, self.api_version, _TIMEOUT_SECONDS, max_pool_size=_CALLS_PER_METHOD)
        except docker.errors.DockerException as error:
            raise RuntimeServiceError(f"cannot use the Docker engine at {self.endpoint}: {error}") from error
        api.trust_env = False  # never through the environment's proxy
        return api

    @property
    def recursive_read_only(self) -> bool:
        """Whether the engine and kernel support recursive read-only bind mounts.

        If so, the engine makes every read-only bind mount recursive by default.
        """
        recent = _major_minor(self.api_version) >= (1, 44) and _major_minor(self.kernel_version) >= (5, 12)
        return recent and not self.is_podman

    @property
    def follows_logs_to_end(self) -> bool:
        """Whether a followed log is complete when it ends. Before Docker 23, its last entries may be missing."""
        return _major_minor(self.api_version) >= (1, 42) and not self.is_podman

    async def _in_thread(self, method: str, function: Callable[..., Any], *arguments: Any) -> Any:
        """Run ``function`` once it has its turn among the calls of ``method``."""
        async with self._turns[method]:
            if self._threads is None:
                raise RuntimeServiceError("the connection to the Docker engine is not open")
            return await asyncio.get_running_loop().run_in_executor(self._threads, function, *arguments)

    async def call(self, method: str, *arguments: Any, **options: Any) -> Any:
        """Call ``docker.APIClient.<method>`` in a thread, translating its errors to CRI's."""
        return await self._in_thread(method, self._call, method, arguments, options)

    async def info(self) -> dict[str, Any]:
        """Return what the engine says of itself and its machine. That is slow, so it is asked once."""
        self._info = self._info or await self.call("info")
        return self._info

    async def has_apparmor(self) -> bool:
        """Return whether the engine applies AppArmor profiles. Otherwise it ignores a container's."""
        return "name=apparmor" in ((await self.info()).get("SecurityOptions") or ())

    async def call_if_wanted(self, method: str, *arguments: Any) -> Any:
        """Like :meth:`call`, but drop the call if its pod is deleted while it waits for its turn."""
        check = unwanted.current_check()

        def call() -> Any:
            check()
            return self._call(method, arguments, {})

        return await self._in_thread(method, call)

    def _call(self, method: str, arguments: tuple[Any, ...], options: dict[str, Any]) -> Any:
        try:
            return getattr(self._api, method)(*arguments, **options)
        except docker.errors.ImageNotFound as error:
            raise ImageNotFound(str(error.explanation)) from error
        except docker.errors.NotFound as error:
            raise NotFound(str(error.explanation)) from error
        except docker.errors.APIError as error:
            raise RuntimeServiceError(str(error.explanation or error)) from error
        except (docker.errors.DockerException, OSError) as error:  # its HTTP client's errors are OSErrors
            raise RuntimeServiceError(f"the Docker engine at {self.endpoint} does not answer: {error}") from error

    async def inspect(self, container_id: str, **query: str) -> dict[str, Any]:
        """Inspect a container on the event loop, so that the answer does not wait for other pods' starts."""
        if self._threads is None:
            raise RuntimeServiceError("the connection to the Docker engine is not open")
        path = f"/v{self.api_version}/containers/{quote(container_id, safe='')}/json"
        return await get_json(self.endpoint, path, query)

    async def writable_layer_size(self, container_id: str) -> int:
        """Return a container's ``SizeRw``, as cri-dockerd does. The engine walks the layer to answer."""
        details = await self.inspect(container_id, size="true")
        size = int(details.get("SizeRw") or 0)
        if size < 0:
            raise RuntimeServiceError("the Docker engine's storage driver failed; see the engine's log")
        return size

    async def pull(self, repository: str, tag: str, auth: dict[str, str] | None) -> None:
        """Pull on the event loop, so that a long pull holds no thread and cancelling it stops the download.

        Without ``auth``, the user's logins are tried.
        """
        pull = partial(self._pull, repository, tag)
        try:
            if auth:
                await pull(auth)
            else:  # the engine's errors have no cause, so any of them may be a refusal
                await attempts.with_logins(repository, pull, refusals=[None])
        except TimeoutError:
            raise RuntimeServiceError(f"the pull made no progress for {_STALLED_SECONDS:g} s") from None
        except (OSError, EOFError, ValueError) as error:
            raise RuntimeServiceError(
                f"the connection to the Docker engine at {self.endpoint} broke: {error}"
            ) from error

    async def _pull(self, repository: str, tag: str, auth: dict[str, str] | None) -> None:
        headers = {"X-Registry-Auth": docker.auth.encode_header(auth).decode()} if auth else {}
        path = f"/v{self.api_version}/images/create"
        query = {"fromImage": repository, "tag": tag}
        try:
            async with asyncio.timeout(_STALLED_SECONDS) as deadline:
                stream = await request(self.endpoint, "POST", path, query, extra_headers=headers)
                try:
                    await self._follow_pull(stream, deadline)
                finally:
                    stream.close()
        except NotFound as error:
            raise ImageNotFound(str(error)) from error

    @staticmethod
    async def _follow_pull(stream: EngineStream, deadline: asyncio.Timeout) -> None:
        """Read a pull's progress stream to its end, and postpone ``deadline`` whenever a layer makes progress."""
        tracker = progress.current()
        last_line_by_layer = dict[str, bytes]()
        async for line in stream.lines():
            if not line.strip():
                continue
            message = orjson.loads(line)
            if text := _stream_error(message):
                is_missing = "not found" in text or "manifest unknown" in text
                raise ImageNotFound(text) if is_missing else RuntimeServiceError(text)
            _track_progress(message, tracker)
            layer = message.get("id", "")
            if last_line_by_layer.get(layer) != line:  # the containerd image store repeats itself
                last_line_by_layer[layer] = line
                deadline.reschedule(asyncio.get_running_loop().time() + _STALLED_SECONDS)

    async def load(self, archive: IO[bytes]) -> list[str]:
        """Load a seekable archive, like ``docker load``; return the images' names, or the ids of untagged ones.

        The containerd image store moves a name before it unpacks. Its garbage collector may then take the layers of
        the name's last image, just as the new one is being unpacked on them. A second load unpacks those too.
        """
        try:
            return await self._in_thread("load_image", self._load, archive)
        except RuntimeServiceError as error:
            if not _COLLECTED_PARENT.search(str(error)):
                raise
        archive.seek(0)
        return await self._in_thread("load_image", self._load, archive)

    def _load(self, archive: IO[bytes]) -> list[str]:
        loaded = []
        for line in self._call("load_image", (archive,), {}):
            if text := _stream_error(line):
                raise RuntimeServiceError(text)
            prefix, colon, name = str(line.get("stream", "")).partition(": ")
            if colon and prefix.startswith("Loaded image"):
                loaded += name.strip().split(",")  # Podman lists them in one line
            elif prefix.startswith("Error unpacking image"):  # the containerd image store reports it as plain output
                raise RuntimeServiceError(f"{prefix}: {name.strip()}")
        return loaded

    def close(self) -> None:
        if self._api is not None:
            self._api.close()
            self._api = None
        self._threads = None
