"""The pods that this node's manifests ask for, shown to the workers as an informer shows the API server's.

A manifest that changed is another pod: it begins when the earlier one of its name has ended, which may hold its ports.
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
    """``changed(namespace/name)`` is called when a pod comes, and when nothing of it is left."""

    def __init__(self, options: Options) -> None:
        self._options = options
        self._loops: dict[str, Callable[[], Coroutine[Any, Any, None]]] = {}
        if options.pod_manifest_path:
            self._loops["file"] = self._follow_path
        if options.manifest_url:
            self._loops["http"] = self._follow_url
        self._found: dict[str, dict[str, Object]] = {}  # source -> key -> pod
        self._active: dict[str, Object] = {}  # those that run, and those that still end
        self._ending: set[str] = set()
        self._handlers: list[tuple[AddHandler | None, DeleteHandler | None]] = []
        self._read = asyncio.Event()
        if not self._loops:
            self._read.set()
        self.changed: Callable[[str], None] = lambda key: None

    # --- as an informer -----------------------------------------------------------------------------------------

    def list(self) -> list[Object]:
        return [*self._active.values()]

    def get(self, key: str) -> Object | None:
        """The pod of that name that runs here or still ends."""
        return self._active.get(key)

    def has(self, pod: Object) -> bool:
        ours = self._active.get(key_of(pod))
        return ours is not None and ours["metadata"]["uid"] == pod["metadata"]["uid"]

    def on(
        self, add: AddHandler | None = None, update: UpdateHandler | None = None, delete: DeleteHandler | None = None
    ) -> None:
        """``update`` is never called: see above."""
        self._handlers.append((add, delete))

    async def wait_synced(self) -> None:
        """Until every source has been read once: before that nobody can say which pods are not wanted."""
        await self._read.wait()

    # --- coming and going ---------------------------------------------------------------------------------------

    def gone(self, pod: Object) -> None:
        """Nothing of this pod, or of another that is not ours, is left on the node."""
        key, uid = key_of(pod), pod["metadata"]["uid"]
        if uid not in self._ending:
            return
        self._ending.discard(uid)
        del self._active[key]
        self.changed(key)
        self._reconcile()

    def take(self, source: str, texts: Mapping[str, bytes]) -> None:
        """All that ``source`` has now: place -> text. What is no manifest is logged, and the others run."""
        found: dict[str, Object] = {}
        for place, text in texts.items():
            from minik8s.kubelet.manifests import manifest  # with the schemas of the API: for nodes that have any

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
            pod = self._active[key] = wanted[key]
            for add, _ in self._handlers:
                if add:
                    add(pod)
            self.changed(key)

    # --- the sources --------------------------------------------------------------------------------------------

    def loops(self) -> builtins.list[Coroutine[Any, Any, None]]:
        """One that never returns for each source that the node has."""
        return [loop() for loop in self._loops.values()]

    async def _follow_path(self) -> None:
        path, before = Path(self._options.pod_manifest_path), None
        while True:
            # Watched before it is read, so that no change falls in between.
            watcher = Watcher(path / "any" if path.is_dir() else path, SETTLED)
            try:
                texts = sources.from_path(path)
                if texts != before:
                    self.take("file", texts)
                    before = texts
                await watcher.wait(self._options.file_check_frequency)
            except OSError as error:
                log.error("manifests in %s: %s", path, error)
                await asyncio.sleep(self._options.file_check_frequency)
            finally:
                watcher.close()

    async def _follow_url(self) -> None:
        url, before = self._options.manifest_url, b""
        while True:
            try:
                text = await sources.from_url(url, self._options.manifest_url_header)
                if text != before:
                    self.take("http", {url: text})
                    before = text
            except Unreadable as error:
                log.error("manifests at %s: %s", url, error)
            await asyncio.sleep(self._options.http_check_frequency)
