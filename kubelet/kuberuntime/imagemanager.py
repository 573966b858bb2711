"""Pulls container images according to their pull policy, with credentials and back-off.

Upstream: ``pkg/kubelet/images``.
"""

import asyncio
import base64
import errno
import logging
from collections.abc import AsyncIterator, Callable, Iterable, Sequence
from contextlib import asynccontextmanager
from typing import Any, NamedTuple

import orjson

from minik8s.api.pullcauses import CAUSE_ANNOTATION, PRESENT_ANNOTATION, PullCause
from minik8s.apimachinery import v1
from minik8s.apimachinery.meta import Object
from minik8s.images import references
from minik8s.images.errors import RuntimeServiceError
from minik8s.images.references import Reference
from minik8s.kubelet import nodeview
from minik8s.kubelet.container import failures
from minik8s.kubelet.container.failures import ContainerFailure
from minik8s.kubelet.criapi import Image, ImageService
from minik8s.kubelet.images import keyring, progress, pullrecords
from minik8s.kubelet.images.pullrecords import PullRecords
from minik8s.kubelet.kuberuntime.backoff import KeyedBackoff
from minik8s.util.formats import gostructs
from minik8s.util.formats.duration import format_seconds
from minik8s.util.world import current_world

log = logging.getLogger(__name__)

type RecordContainerEvent = Callable[[str, str, str], None]  # (Normal|Warning, reason, message)
type RecordAnnotatedEvent = Callable[[str, str, str, dict[str, str]], None]
#: Receives the container's waiting message while its image is pulled, and "" when the pull has ended.
type OnProgress = Callable[[str], None]

#: How long a failed pull shows as ErrImagePull before it shows as ImagePullBackOff.
_ERROR_SHOWN_SECONDS = 2.0
_PULL_POLICY_HINT = (
    "; this node has an image of that name: imagePullPolicy: IfNotPresent uses it (the default for latest is Always)"
)
_PROGRESS_SECONDS = 0.9  # just under the interval of the pod worker's status reports


class _Login(NamedTuple):
    """A credential to pull with, and the grants of the secrets that have it. The node's own has none."""

    credential: keyring.Credential | None
    grants: frozenset[str] = frozenset()


def check_name(image: str) -> Reference:
    """Parse the name of a container's image. Raises ContainerFailure."""
    try:
        if references.DIGEST.fullmatch(f"sha256:{image}"):  # an image's id needs that prefix
            detail = f"invalid repository name ({image}), cannot specify 64-byte hexadecimal strings"
            raise references.InvalidReference(f'couldn\'t parse image name "{image}": {detail}')
        return references.parse(image)
    except references.InvalidReference as error:
        message = f'Failed to apply default image tag "{image}": {error}'
        raise ContainerFailure(failures.INVALID_IMAGE_NAME, message) from None


def credentials(image: str, secrets: Iterable[Object]) -> dict[str, str] | None:
    """Return the pull secrets' most specific credential for the image."""
    return next(iter(_candidates(image, secrets)), None)


def _candidates(image: str, secrets: Iterable[Object]) -> list[keyring.Credential]:
    return keyring.lookup(map(_auths, secrets), check_name(image))


def _secret_logins(image: str, secrets: Sequence[Object]) -> list[_Login]:
    """Return the pull secrets' logins for the image, in the order to try them."""
    by_secret = [(secret, _candidates(image, [secret])) for secret in secrets]
    logins = []
    for credential in _candidates(image, secrets):
        holders = [pullrecords.grants(secret, credential) for secret, held in by_secret if credential in held]
        logins.append(_Login(credential, frozenset().union(*holders)))
    return logins


def _auths(secret: Object) -> dict[str, Any]:
    """Return the ``auths`` map of a pull secret in either Docker format; empty if it is malformed."""
    data = secret.get("data") or {}
    try:
        if ".dockerconfigjson" in data:
            config = orjson.loads(base64.b64decode(data[".dockerconfigjson"]))
            auths = next((value for name, value in config.items() if name.lower() == "auths"), None)
        elif ".dockercfg" in data:
            auths = orjson.loads(base64.b64decode(data[".dockercfg"]))
        else:
            return {}
    except ValueError, AttributeError:
        return {}
    return auths if isinstance(auths, dict) else {}


def _node_auths() -> dict[str, Any]:
    """Return the ``auths`` map of the node's first usable login file, such as ``/var/lib/kubelet/config.json``."""
    for path in nodeview.login_files():
        try:
            config = gostructs.loads(path.read_bytes(), gostructs.fields("auths"))
            return dict(config.get("auths", config))
        except FileNotFoundError:
            continue
        except (OSError, ValueError, AttributeError, TypeError) as error:
            log.warning("%s has no usable logins: %s", path, error)
    return {}


def policy_of(container: v1.Container) -> str:
    """Return a container's pull policy, applying the API server's default if it is unset."""
    if container.get("imagePullPolicy"):
        return container["imagePullPolicy"]
    name = container["image"].rpartition("/")[2]
    is_latest = ":" not in name or name.endswith(":latest")
    return "Always" if is_latest and "@" not in name else "IfNotPresent"


class ImageManager:
    """Pulls images for all pods of a node, one pull of each image at a time.

    With ``records``, a pod gets an image that came with a pull secret only if it has access itself.
    """

    def __init__(self, images: ImageService, records: PullRecords | None = None) -> None:
        self._images = images
        self._records = records
        self._backoff = KeyedBackoff()
        self._locks: dict[str, tuple[asyncio.Lock, int]] = {}  # image -> (lock, number of holders and waiters)
        self._progress: dict[str, progress.PullProgress] = {}  # by image, of the pull that holds the lock
        self._failed: dict[str, tuple[float, str]] = {}  # key -> (when, why) of the last pull that failed

    async def ensure(
        self,
        pod: v1.Pod,
        container: v1.Container,
        secrets: Sequence[Object],
        record_event: RecordContainerEvent,
        on_progress: OnProgress | None = None,
        record_annotated: RecordAnnotatedEvent | None = None,
    ) -> Image:
        """Pull the container's image if its pull policy requires that, and return the image. Raises ContainerFailure.

        ``secrets`` are the pod's image pull secrets. ``record_event(type, reason, message)`` records an event about
        the container, and ``on_progress(message)`` receives its waiting message during a slow pull.
        ``record_annotated``, if given, records the event of a failed pull instead, with its cause as annotations.
        """
        name = container["image"]
        policy = policy_of(container)
        try:
            check_name(name)
        except ContainerFailure as failure:
            record_event("Warning", "InspectFailed", failure.message)
            raise
        logins = _secret_logins(name, secrets)
        present = None if policy == "Always" else await self._status(name, record_event)
        if present is not None and self._is_accessible(name, present, logins):
            message = f'Container image "{name}" already present on machine and can be accessed by the pod'
            record_event("Normal", "Pulled", message)
            return present
        if policy == "Never":  # as upstream, the message does not reveal an image that the pod may not use
            message = f'Container image "{name}" is not present with pull policy of Never'
            record_event("Warning", "ErrImageNeverPull", message)
            raise ContainerFailure(failures.IMAGE_NEVER_PULL, message)
        key = f"{pod['metadata']['uid']}_{name}"
        failed_at, last_error = self._failed.get(key, (0.0, ""))
        wait = self._backoff.remaining(key, failed_at, current_world().time())
        if wait:
            message = f'Back-off pulling image "{name}"'
            record_event("Normal", "BackOff", message)
            raise ContainerFailure(failures.IMAGE_PULL_BACKOFF, f"{message}: {failures.IMAGE_PULL}: {last_error}", wait)
        async with self._reporting(name, on_progress):
            logins += map(_Login, keyring.lookup([_node_auths()], check_name(name)))
            return await self._pull(name, key, logins, record_event, record_annotated)

    def _is_accessible(self, name: str, image: Image, logins: list[_Login]) -> bool:
        """Return whether a pod with these logins may use a stored image without asking its registry."""
        try:
            return self._records is None or self._records.allows(name, image, [login.grants for login in logins])
        except OSError as error:
            log.error("cannot read who may use image %s, so it has to be pulled: %s", name, error)
            return False

    @asynccontextmanager
    async def _reporting(self, name: str, on_progress: OnProgress | None) -> AsyncIterator[None]:
        """Report progress periodically while the block runs; a quick pull reports none."""
        if on_progress is None:
            yield
            return

        async def report() -> None:
            while True:
                await asyncio.sleep(_PROGRESS_SECONDS)
                detail = str(self._progress.get(name, ""))
                on_progress(f'Pulling image "{name}"' + (f": {detail}" if detail else ""))

        reporter = asyncio.create_task(report(), name=f"pull progress of {name}")
        try:
            yield
        finally:
            reporter.cancel()
            on_progress("")

    async def _status(self, name: str, record_event: RecordContainerEvent) -> Image | None:
        try:
            return await self._images.image_status(name)
        except RuntimeServiceError as error:
            message = f'Failed to inspect image "{name}": {error}'
            record_event("Warning", "InspectFailed", message)
            raise ContainerFailure(failures.IMAGE_INSPECT, message) from None

    async def _pull(
        self,
        name: str,
        key: str,
        logins: list[_Login],
        record_event: RecordContainerEvent,
        record_annotated: RecordAnnotatedEvent | None,
    ) -> Image:
        """Pull an image, with events. A failure lengthens the back-off of ``key`` and raises ContainerFailure."""
        record_event("Normal", "Pulling", f'Pulling image "{name}"')
        requested_at = current_world().monotonic()
        try:
            async with self._pull_lock(name):
                started_at = current_world().monotonic()
                image = await self._download_and_record(name, logins)
                took = current_world().monotonic() - started_at
                waited = current_world().monotonic() - requested_at
        except RuntimeServiceError as error:
            now = current_world().time()
            hint = await self._pull_policy_hint(name, logins)
            message = f"{error}{hint}"
            self._backoff.next(key, now, now)
            self._failed[key] = now, message
            event = ("Warning", "Failed", f'Failed to pull image "{name}": {message}')
            if record_annotated:
                annotations = {
                    CAUSE_ANNOTATION: str(error.pull_cause or ""),
                    PRESENT_ANNOTATION: "true" if hint else "",
                }
                record_annotated(*event, annotations)
            else:
                record_event(*event)
            raise ContainerFailure(failures.IMAGE_PULL, message, _ERROR_SHOWN_SECONDS) from None
        self.forget(key)
        record_event(
            "Normal",
            "Pulled",
            f'Successfully pulled image "{name}" in {format_seconds(took)} '
            f"({format_seconds(waited)} including waiting). "
            f"Image size: {image.size} bytes.",
        )
        return image

    async def _download_and_record(self, name: str, logins: list[_Login]) -> Image:
        """Pull an image, and record who may use it. Every failure is a RuntimeServiceError.

        The intent of a cancelled pull stays, because an engine may still finish it.
        """
        records = self._records
        intent = None
        try:
            if records and any(login.grants for login in logins):
                listed_at = records.now()
                intent = await asyncio.to_thread(records.begin, name, await self._images.list_images(), listed_at)
            try:
                login = await self._download(name, logins)
            except RuntimeServiceError:
                if records and intent:
                    records.abandon(intent)
                raise
            image = await self._images.image_status(name)
            if image is None:
                raise RuntimeServiceError("image not found after the pull")
            if records and intent:
                await asyncio.to_thread(records.finish, intent, name, image, login.grants or [pullrecords.EVERY_POD])
            elif records:
                records.open_to_all(name, image)
        except OSError as error:
            raise RuntimeServiceError(f"cannot record who may use it: {error}", pull_cause=_cause_of(error)) from error
        return image

    async def _download(self, name: str, logins: list[_Login]) -> _Login:
        """Try each login, as upstream does, and return the first that works. Raises only RuntimeServiceError."""
        errors: list[str] = []
        cause = None
        for login in logins or [_Login(None)]:
            with progress.tracking() as self._progress[name]:
                try:
                    await self._images.pull_image(name, login.credential)
                    return login
                except RuntimeServiceError as error:
                    errors.append(str(error))
                    cause = _cause_of(error)
                except Exception as error:  # a full disk or a bug must still show in the pod's events
                    log.exception("pull of %s failed", name)
                    errors.append(f"{type(error).__name__}: {error}")
                    cause = _cause_of(error) or PullCause.OTHER
                finally:
                    del self._progress[name]
        raise RuntimeServiceError("; ".join(dict.fromkeys(errors)), pull_cause=cause)

    async def _pull_policy_hint(self, name: str, logins: list[_Login]) -> str:
        """Return a hint about imagePullPolicy when the pod could use a stored image in place of the failed pull."""
        try:
            present = await self._images.image_status(name)
        except RuntimeServiceError:
            return ""
        return _PULL_POLICY_HINT if present is not None and self._is_accessible(name, present, logins) else ""

    @asynccontextmanager
    async def _pull_lock(self, name: str) -> AsyncIterator[None]:
        """Serialize the pulls of one image; the lock is dropped with its last waiter."""
        lock, waiting = self._locks.get(name) or (asyncio.Lock(), 0)
        self._locks[name] = lock, waiting + 1
        try:
            async with lock:
                yield
        finally:
            self._locks[name] = lock, self._locks[name][1] - 1
            if not self._locks[name][1]:
                del self._locks[name]

    def forget(self, prefix: str) -> None:
        """Clear the pull back-off for keys with this prefix, such as a pod's uid."""
        self._backoff.forget(prefix)
        for key in [k for k in self._failed if k.startswith(prefix)]:
            del self._failed[key]


def _cause_of(error: BaseException | None) -> PullCause | None:
    while error is not None:
        if isinstance(error, RuntimeServiceError) and error.pull_cause:
            return error.pull_cause
        if isinstance(error, OSError) and error.errno in (errno.ENOSPC, errno.EDQUOT):
            return PullCause.NO_SPACE
        error = error.__cause__
    return None
