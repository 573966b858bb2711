"""The source of static pods, with the interface of an informer.

A changed manifest is a new pod. It starts only after the old pod of that name has terminated, since that may hold
its ports.
"""

import asyncio
import builtins
import logging
from collections.abc import Callable, Coroutine, Mapping
from pathlib import Path
from typing import Any

from minik8s.apimachinery.meta import Object, now_rfc3339
from minik8s.kubeclient.informer import AddHandler, DeleteHandler, UpdateHandler, key_of
from minik8s.kubelet.inotify import SETTLED, Watcher
from minik8s.kubelet.manifests import sources
from minik8s.kubelet.manifests.sources import Unreadable
from minik8s.kubelet.options import Options

log = logging.getLogger(__name__)


class StaticPods:
    """Tracks the static pods. ``changed(namespace/name)`` runs when one is added and when one is fully cleaned up."""

    def __init__(self, options: Options) -> None:
        self._options = options
        self._loops: dict[str, Callable[[], Coroutine[Any, Any, None]]] = {}
        if options.pod_manifest_path:
            self._loops["file"] = self._follow_path
        if options.manifest_url:
            self._loops["http"] = self._follow_url
        self._found: dict[str, dict[str, Object]] = {}  # source -> key -> pod
        self._active: dict[str, Object] = {}  # running and terminating pods
        self._ending: set[str] = set()
        self._handlers: list[tuple[AddHandler | None, DeleteHandler | None]] = []
        self._read = asyncio.Event()
        if not self._loops:
            self._read.set()
        self.changed: Callable[[str], None] = lambda key: None

    # --- informer interface

    def list(self) -> list[Object]:
        return [*self._active.values()]

    def get(self, key: str) -> Object | None:
        """Return the running or terminating static pod with this ``namespace/name`` key."""
        return self._active.get(key)

    def has(self, pod: Object) -> bool:
        ours = self._active.get(key_of(pod))
        return ours is not None and ours["metadata"]["uid"] == pod["metadata"]["uid"]

    def on(
        self, add: AddHandler | None = None, update: UpdateHandler | None = None, delete: DeleteHandler | None = None
    ) -> None:
        """Register handlers. ``update`` is never called, because a changed manifest is a new pod."""
        self._handlers.append((add, delete))

    async def wait_synced(self) -> None:
        """Wait until every source has been read once; only then is it known which pods are orphans."""
        await self._read.wait()

    # --- adding and removing pods

    def gone(self, pod: Object) -> None:
        """Record that a terminating static pod has been fully cleaned up, so that its replacement can start. Does
        nothing for any other pod.
        """
        key = key_of(pod)
        uid = pod["metadata"]["uid"]
        if uid not in self._ending:
            return
        self._ending.discard(uid)
        del self._active[key]
        self.changed(key)
        self._reconcile()

    def set_manifests(self, source: str, texts: Mapping[str, bytes]) -> None:
        """Replace all manifests of ``source`` (``file`` or ``http``) and start or stop pods accordingly. ``texts`` maps
        each path or URL to its content. Invalid manifests are logged and skipped.
        """
        found: dict[str, Object] = {}
        for place, text in texts.items():
            from minik8s.kubelet.manifests import manifest  # loads the API schemas, so only on demand

            try:
                pods = manifest.pods_of(text, source, place, self._options.node_name, now_rfc3339())
            except manifest.ManifestError as error:
                log.error("manifest %s: %s", place, error)
                continue
            for pod in pods:
                if found.setdefault(key_of(pod), pod) is not pod:
                    log.error("manifest %s: another manifest has a pod of that name", place)
        self._found[source] = found
        self._reconcile()
        if len(self._found) == len(self._loops):
            self._read.set()

    def _reconcile(self) -> None:
        wanted = {**self._found.get("http", {}), **self._found.get("file", {})}
        for key, pod in list(self._active.items()):
            uid = pod["metadata"]["uid"]
            if uid not in self._ending and (key not in wanted or wanted[key]["metadata"]["uid"] != uid):
                self._ending.add(uid)
                for _, delete in self._handlers:
                    if delete:
                        delete(pod)
        for key in wanted.keys() - self._active.keys():
            pod = wanted[key]
            self._active[key] = pod
            for add, _ in self._handlers:
                if add:
                    add(pod)
            self.changed(key)

    # --- the sources --------------------------------------------------------------------------------------------

    def loops(self) -> builtins.list[Coroutine[Any, Any, None]]:
        """Return one endless coroutine for each configured source."""
        return [loop() for loop in self._loops.values()]

    async def _follow_path(self) -> None:
        path = Path(self._options.pod_manifest_path)
        before = None
        while True:
            # Watch before reading, so that no change is missed.
            watcher = Watcher(path / "any" if path.is_dir() else path, SETTLED)
            try:
                texts = sources.from_path(path)
                if texts != before:
                    self.set_manifests("file", texts)
                    before = texts
                await watcher.wait(self._options.file_check_frequency)
            except OSError as error:
                log.error("manifests in %s: %s", path, error)
                await asyncio.sleep(self._options.file_check_frequency)
            finally:
                watcher.close()

    async def _follow_url(self) -> None:
        url = self._options.manifest_url
        before = b""
        while True:
            try:
                text = await sources.from_url(url, self._options.manifest_url_header)
                if text != before:
                    self.set_manifests("http", {url: text})
                    before = text
            except Unreadable as error:
                log.error("manifests at %s: %s", url, error)
            await asyncio.sleep(self._options.http_check_frequency)
