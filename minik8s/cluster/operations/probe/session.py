"""One run of the probe: its namespace, and the requests that its steps make there."""

import asyncio
import contextlib
from collections.abc import Awaitable, Callable, Collection
from typing import NamedTuple

import orjson

from minik8s.apimachinery import meta, resources
from minik8s.apimachinery.meta import Object
from minik8s.cluster.operations.probe import objects
from minik8s.cluster.operations.probe.objects import Server
from minik8s.cluster.operations.probe.results import Failed, Pending, Skipped
from minik8s.cluster.providers.interface import Diagnosis
from minik8s.kubeclient import ApiError, Client, ResourceClient, TransportError, streams
from minik8s.util import wait

REQUEST_ERRORS = (ApiError, TransportError, TimeoutError)
#: The codes with which webhooks, Pod Security and quotas, and admission policies refuse.
_REFUSALS = (400, 403, 422)
_EXEC_PROTOCOLS = ["v5.channel.k8s.io", "v4.channel.k8s.io"]
#: Seconds for the clean-up of a cluster that is known to be broken.
_BRIEF_CLEAN_UP = 5.0


class Output(NamedTuple):
    """A command's exit code, standard output and standard error."""

    code: int
    text: str
    errors: str


def describe(error: Exception) -> str:
    return str(error) or "the request timed out"


class Session:
    """What the steps share. ``servers`` and ``user`` are known after the step that schedules the pods."""

    def __init__(
        self,
        provider: Diagnosis,
        client: Client,
        timeout: float,
        nodes: Collection[str] | None,
        *,
        outside_names: bool,
    ) -> None:
        self.provider = provider
        self.spec = provider.spec
        self.client = client
        self.timeout = timeout
        self.nodes = nodes
        self.outside_names = outside_names
        self.namespace = meta.generate_name("mk8s-doctor-")
        #: Whether the namespace may exist.
        self._has_written = False
        self.servers: list[Server] = []
        self.user: int | None = None
        self.can_serve = True

    def api(self, plural: str, api_version: str = "v1") -> ResourceClient[Object]:
        return self.client.resource(api_version, plural)

    async def get(self, plural: str, name: str) -> Object:
        return await self.api(plural).get(name, self.namespace)

    async def create(self, obj: Object) -> Object:
        """Create an object, in the probe's namespace if its kind has one. Raises Skipped if it is refused."""
        resource = resources.by_kind(obj["apiVersion"], obj["kind"])
        assert resource
        api = self.api(resource.plural, obj["apiVersion"])
        namespace = self.namespace if resource.namespaced else None

        async def attempt() -> Object:
            try:
                return await api.create(obj, namespace)
            except ApiError as error:
                if error.already_exists:  # the answer to an earlier attempt was lost
                    return await api.get(meta.name(obj), namespace)
                if error.code in _REFUSALS:
                    raise Skipped(f"the cluster refuses the probe's {obj['kind']}: {error.message}") from None
                raise

        return await self.retry(attempt)  # after a restart, a webhook may need a moment

    async def retry[T](self, attempt: Callable[[], Awaitable[T]]) -> T:
        """Repeat an attempt while it raises Pending or a request fails. After the timeout, raise what it last saw."""
        last = ""
        async for _ in wait.AsyncAttempts(self.timeout, lambda elapsed: min(0.1 + elapsed / 10, 1.0)):
            try:
                return await attempt()
            except (Pending, *REQUEST_ERRORS) as error:
                last = describe(error)
        raise Failed(f"after {self.timeout:g} s, {last}")

    async def warnings(self, name: str) -> str:
        """Return a line for the last Warning event of each reason about the objects of this name."""
        selector = f"involvedObject.name={name},type=Warning"
        events = (await self.api("events").list(self.namespace, field_selector=selector))["items"]
        by_reason = {event.get("reason"): event.get("message") for event in events}
        return "".join(f"\nevent {reason}: {message}" for reason, message in by_reason.items())

    async def execute(self, server: Server, script: str, *arguments: str) -> Output:
        """Run a shell script in a pod. Raises Skipped if that is refused, and Pending if it does not run."""
        path = self.api("pods").path(self.namespace, server.name, "exec")
        command = ["sh", "-c", script, "sh", *arguments]
        parameters = {"command": command, "container": objects.CONTAINER, "stdout": "true", "stderr": "true"}
        received = dict.fromkeys((streams.STDOUT, streams.STDERR, streams.OUTCOME), b"")
        connection = streams.connect(self.client, path, parameters, _EXEC_PROTOCOLS)
        try:
            async with asyncio.timeout(self.timeout), connection as channels:
                async for channel, data in channels.received():
                    received[channel] = received.get(channel, b"") + data
        except ApiError as error:
            if error.code in _REFUSALS:
                raise Skipped(f"the cluster refuses exec: {error.message}") from None
            raise
        status = orjson.loads(received[streams.OUTCOME] or b"{}")
        causes = (status.get("details") or {}).get("causes") or ()
        code = next((int(cause["message"]) for cause in causes if cause.get("reason") == "ExitCode"), 0)
        if not code and status.get("status") != "Success":
            raise Pending(f"exec on {server.node_name} fails: {status.get('message') or 'the stream ended early'}")
        text, errors = (received[each].decode(errors="replace").strip() for each in (streams.STDOUT, streams.STDERR))
        return Output(code, text, errors)

    async def create_namespace(self, *, needs_root: bool) -> None:
        """Create the probe's namespace, and delete those of probes that were killed."""
        namespaces = self.api("namespaces")
        others = await self.retry(lambda: namespaces.list(label_selector=f"{objects.LABEL}=true"))
        self._has_written = True
        own = await self.create(objects.namespace(self.namespace, needs_root=needs_root))
        now = meta.parse_time(own["metadata"]["creationTimestamp"])
        for other in others["items"]:
            if now - meta.parse_time(other["metadata"]["creationTimestamp"]) > objects.LIFETIME:
                with contextlib.suppress(ApiError):  # another probe was faster
                    await namespaces.delete(meta.name(other), uid=meta.uid(other))

    async def clean_up(self, *, has_failed: bool) -> str:
        """Delete the namespace and its volume, and wait until they are gone. Return what is left, or ""."""
        if not self._has_written:
            return ""
        try:
            async with asyncio.timeout(_BRIEF_CLEAN_UP if has_failed else self.timeout):
                try:
                    await self._release_volumes()
                finally:
                    await self.api("namespaces").delete(self.namespace)
        except REQUEST_ERRORS as error:
            if isinstance(error, ApiError) and error.not_found:
                return ""
            return (
                f"the probe's namespace may be left ({describe(error)}); "
                f"to remove it: mk8s delete namespace {self.namespace} --kubeconfig {self.provider.kubeconfig}"
            )
        if await wait.until_async(self._is_gone, _BRIEF_CLEAN_UP if has_failed else self.timeout, 0.1):
            return ""
        return f"the probe's namespace {self.namespace} is deleted, and still terminating"

    async def _release_volumes(self) -> None:
        """Have the probe's volume deleted with its claim, even if the StorageClass retains volumes."""
        for claim in (await self.api("persistentvolumeclaims").list(self.namespace))["items"]:
            name = claim["spec"].get("volumeName")
            if name == f"pvc-{meta.uid(claim)}":  # provisioned for this claim, and not a volume of the user's
                await self.api("persistentvolumes").patch(name, {"spec": {"persistentVolumeReclaimPolicy": "Delete"}})

    async def _is_gone(self) -> bool:
        try:
            await self.api("namespaces").get(self.namespace)
        except REQUEST_ERRORS as error:
            return isinstance(error, ApiError) and error.not_found
        return False
