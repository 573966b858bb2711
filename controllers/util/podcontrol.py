"""Creates and deletes pods in bulk and records the events. Upstream: ``RealPodControl`` in ``pkg/controller``."""

import asyncio
from collections.abc import Awaitable, Callable, Iterable

import orjson

from minik8s.apimachinery import meta, v1
from minik8s.apimachinery.meta import ReadOnlyObject
from minik8s.controllers.util import pods
from minik8s.kubeclient import ApiError, Client, EventRecorder, ResourceClient, TransportError

#: Limit on concurrent API calls; more would only queue inside the API server.
_IN_FLIGHT = 32

#: The exceptions that a failed API call raises.
CallError = (ApiError, TransportError)


async def slow_start(count: int, call: Callable[[], Awaitable[None]]) -> tuple[int, Exception | None]:
    """Call ``call`` ``count`` times in batches of 1, 2, 4... Return the number of successes and the first error.

    Stops after a batch with a failure: a quota or webhook that rejects one pod would reject them all.
    """
    succeeded = 0
    batch = 1
    while succeeded < count:
        size = min(batch, count - succeeded)
        results = await asyncio.gather(*(call() for _ in range(size)), return_exceptions=True)
        errors = [r for r in results if isinstance(r, BaseException)]
        succeeded += size - len(errors)
        for error in errors:
            if not isinstance(error, CallError):
                raise error
        if errors:
            assert isinstance(errors[0], Exception)
            return succeeded, errors[0]
        batch *= 2
    return succeeded, None


async def evict(api: ResourceClient[v1.Pod], pod: v1.Pod, reason: str, message: str, now: float) -> None:
    """Set the pod's DisruptionTarget condition and delete it. A pod that no longer exists is ignored."""
    status = pods.disrupted(pod, reason, message, now)
    try:
        if status != pod.get("status"):
            await api.update_status({**pod, "status": status})
        await api.delete(meta.name(pod), meta.namespace(pod), uid=meta.uid(pod))
    except ApiError as error:
        if not error.not_found:
            raise


class PodControl:
    """Creates and deletes pods for an owner, with a limit on concurrent calls."""

    def __init__(self, client: Client, recorder: EventRecorder) -> None:
        self._client = client
        self._pods: ResourceClient[v1.Pod] = client.resource("v1", "pods")
        self._recorder = recorder
        self._slots = asyncio.Semaphore(_IN_FLIGHT)
        #: Called with each pod that was created.
        self.on_created: Callable[[v1.Pod], None] = lambda pod: None

    async def create(self, owner: ReadOnlyObject, pod: v1.Pod | bytes) -> v1.Pod:
        """Create a pod, given as an object or as serialized JSON, and record an event on ``owner``. API errors are
        re-raised.
        """
        async with self._slots:
            try:
                path = self._pods.path(meta.namespace(owner))
                created: v1.Pod = await self._client.json("POST", path, body=pod)
            except CallError as error:
                if not (isinstance(error, ApiError) and error.namespace_terminating):
                    self._recorder.event(owner, "Warning", "FailedCreate", f"Error creating: {error}")
                raise
        self.on_created(created)
        self._recorder.event(owner, "Normal", "SuccessfulCreate", f"Created pod: {meta.name(created)}")
        return created

    async def create_many(
        self, owner: ReadOnlyObject, template: v1.PodTemplateSpec, count: int
    ) -> tuple[int, Exception | None]:
        """Create ``count`` pods in slow-start batches. Return how many were created, and the first error."""
        body = orjson.dumps(pods.from_template(template, owner))

        async def create_one() -> None:
            await self.create(owner, body)

        return await slow_start(count, create_one)

    async def delete(self, owner: ReadOnlyObject, pod: v1.Pod) -> None:
        """Delete a pod and record an event on ``owner``. NotFound counts as success; other API errors are re-raised."""
        async with self._slots:
            try:
                await self._pods.delete(meta.name(pod), meta.namespace(pod), uid=meta.uid(pod))
            except CallError as error:
                if isinstance(error, ApiError) and (error.not_found or error.conflict):
                    return
                self._recorder.event(owner, "Warning", "FailedDelete", f"Error deleting: {error}")
                raise
        self._recorder.event(owner, "Normal", "SuccessfulDelete", f"Deleted pod: {meta.name(pod)}")

    async def delete_many(
        self, owner: ReadOnlyObject, victims: Iterable[v1.Pod], failed: Callable[[v1.Pod], None]
    ) -> Exception | None:
        """Delete pods concurrently, calling ``failed`` for each failure. Return the first error."""

        async def delete_one(pod: v1.Pod) -> Exception | None:
            try:
                await self.delete(owner, pod)
            except CallError as error:
                failed(pod)
                return error
            return None

        results = await asyncio.gather(*(delete_one(pod) for pod in victims))
        return next((error for error in results if error is not None), None)
