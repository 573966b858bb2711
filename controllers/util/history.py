"""ControllerRevisions: the template history of a StatefulSet or DaemonSet, for updates and rollbacks. Upstream:
``pkg/controller/history``.
"""

from collections.abc import Callable
from typing import Any, cast

import orjson

from minik8s.apimachinery import meta, v1
from minik8s.apimachinery.meta import Object
from minik8s.controllers.deployment import template as templates
from minik8s.controllers.migrations import revision_needs_alias
from minik8s.controllers.util.controller_ref import ControllerRefManager, controller_index, owned_index
from minik8s.controllers.util.dependents import selector_of
from minik8s.kubeclient import ApiError, Client, Informer, ResourceClient

HASH_LABEL = "controller.kubernetes.io/hash"
#: The pod label that names the revision a pod was created from. A DaemonSet's revisions also use it, instead of
#: HASH_LABEL.
POD_LABEL = "controller-revision-hash"
_DEFAULT_HISTORY_LIMIT = 10
type _Owner = v1.DaemonSet | v1.StatefulSet


def data_of(owner: _Owner) -> Object:
    """Return the revision data: a strategic merge patch that restores the template, as ``kubectl rollout undo`` sends
    it.

    Keys are sorted, because Go clients compare the patch byte by byte with their own.
    """
    data = {"spec": {"template": {**owner["spec"]["template"], "$patch": "replace"}}}
    return orjson.loads(orjson.dumps(data, option=orjson.OPT_SORT_KEYS))


def template_of(revision: v1.ControllerRevision) -> v1.PodTemplateSpec:
    """Return the revision's pod template. It is empty for an adopted revision that holds other data."""
    spec = (revision.get("data") or {}).get("spec") or {}
    template = dict(spec.get("template") or {})
    template.pop("$patch", None)
    return cast(v1.PodTemplateSpec, template)  # the schema leaves a revision's data open


def make(owner: _Owner, number: int, collisions: int | None) -> v1.ControllerRevision:
    """Build the ControllerRevision with this revision ``number`` for the owner's current template."""
    template = owner["spec"]["template"]
    # A StatefulSet's count is unset before its first status, and 0 after it. Both must give a template the same name.
    suffix = templates.compute_hash(template, collisions or None)
    label = POD_LABEL if owner["kind"] == "DaemonSet" else HASH_LABEL
    labels = {**((template.get("metadata") or {}).get("labels") or {}), label: suffix}
    metadata: v1.ObjectMeta = {
        "name": f"{meta.name(owner)}-{suffix}",
        "namespace": meta.namespace(owner),
        "labels": labels,
        "ownerReferences": [meta.controller_reference(owner)],
    }
    if meta.annotations(owner):
        metadata["annotations"] = dict(meta.annotations(owner))
    return {
        "apiVersion": "apps/v1",
        "kind": "ControllerRevision",
        "metadata": metadata,
        "data": data_of(owner),
        "revision": number,
    }


def hash_of(revision: v1.ControllerRevision) -> str:
    """Return the revision's hash, which its pods carry as a label."""
    labels = meta.labels(revision)
    return labels.get(HASH_LABEL) or labels.get(POD_LABEL, "")


def same(revision: v1.ControllerRevision, owner: _Owner) -> bool:
    """Return whether the revision holds the owner's current template.

    Upstream compares revisions as JSON. So another notation of an amount makes a new revision, unlike in a Deployment.
    """
    held = template_of(revision)
    wanted = owner["spec"]["template"]
    return templates.stands_for(revision, held, wanted) and templates.equal_as_text(held, wanted)


def obsolete(history: list[v1.ControllerRevision], live: set[str], limit: int) -> list[v1.ControllerRevision]:
    """Return the revisions to delete so that at most ``limit`` unused ones remain, oldest first.

    ``live`` names the revisions in use, which are always kept. ``history`` must be sorted by revision number. A
    negative ``limit`` keeps all.
    """
    if limit < 0:
        return []
    unused = [r for r in history if meta.name(r) not in live]
    return unused[: max(0, len(unused) - limit)]


def _age_order(revision: v1.ControllerRevision) -> tuple[int, str, str]:
    return revision["revision"], revision["metadata"].get("creationTimestamp") or "", meta.name(revision)


class ControllerHistory:
    """Creates, adopts and prunes the ControllerRevisions of StatefulSets or DaemonSets."""

    def __init__(self, client: Client, informer: Informer[v1.ControllerRevision]) -> None:
        self._api: ResourceClient[v1.ControllerRevision] = client.resource("apps/v1", "controllerrevisions")
        self._informer = informer
        # The informer is shared, so the first controller adds the index.
        informer.add_index("controller", controller_index)
        # Just written and perhaps not in the cache yet, by owner's uid.
        self._written: dict[str, dict[str, v1.ControllerRevision]] = {}

    def on_orphan(self, handler: Callable[[v1.ControllerRevision], None]) -> None:
        """Call ``handler`` with each revision that appears without a controller, or loses it."""

        def changed(revision: v1.ControllerRevision) -> None:
            if meta.controller_of(revision) is None:
                handler(revision)

        self._informer.on(changed, lambda old, new: changed(new))

    def on_update(self, handler: Callable[[v1.ControllerRevision], None]) -> None:
        """Call ``handler`` with each revision that changes."""
        self._informer.on(update=lambda old, new: handler(new))

    def on_delete(self, handler: Callable[[v1.ControllerRevision], None]) -> None:
        """Call ``handler`` with each revision that is deleted."""
        self._informer.on(delete=handler)

    def history(self, owner: _Owner) -> list[v1.ControllerRevision]:
        """Return the owner's revisions, oldest first, including writes that the cache does not show yet."""
        by_name = {meta.name(r): r for r in self._informer.by_index("controller", owned_index(owner))}
        written = self._written.get(meta.uid(owner), {})
        for name, revision in list(written.items()):
            cached = by_name.get(name)
            is_cached = cached is not None and (cached == revision or cached["revision"] > revision["revision"])
            if is_cached or self._informer.has_passed(revision):
                del written[name]
            else:
                by_name[name] = revision
        return sorted(by_name.values(), key=_age_order)

    async def claim(self, owner: _Owner, owners: ResourceClient[Any]) -> list[v1.ControllerRevision]:
        """Adopt matching orphaned revisions and return the history, so that a recreated set keeps its pods.

        A DaemonSet also releases the revisions that no longer match, and labels those that have no hash.
        """
        orphans = self._informer.by_index("controller", f"{meta.namespace(owner)}/")
        selector = selector_of(owner)
        manager = ControllerRefManager(owner, owners, self._api)
        for adopted in await manager.claim_objects(selector, (), orphans):
            self._remember(owner, adopted)
        if owner["kind"] != "DaemonSet":
            return self.history(owner)
        kept = await manager.claim_objects(selector, self.history(owner), ())
        return [each if hash_of(each) else await self._label_with_name(owner, each) for each in kept]

    async def _label_with_name(self, owner: _Owner, revision: v1.ControllerRevision) -> v1.ControllerRevision:
        patch = {"metadata": {"labels": {POD_LABEL: meta.name(revision)}}}
        return self._remember(owner, await self._api.patch(meta.name(revision), patch, meta.namespace(revision)))

    async def update_revision(self, owner: _Owner, history: list[v1.ControllerRevision]) -> v1.ControllerRevision:
        """Return the revision of the current template, creating or renumbering it so that it is the newest. Raises
        ApiError.
        """
        equal = [r for r in history if same(r, owner)]
        number = history[-1]["revision"] + 1 if history else 1
        if equal and equal[-1] is history[-1]:
            return equal[-1]
        collisions = (owner.get("status") or {}).get("collisionCount")
        if meta.is_deleting(owner):  # the garbage collector is deleting or orphaning its revisions
            return equal[-1] if equal else make(owner, number, collisions)
        if equal:
            renumbered = await self._api.update({**equal[-1], "revision": number})
            return self._remember(owner, renumbered)
        if history and revision_needs_alias(template_of(history[-1]), owner):
            aliased = await self._api.update(templates.with_alias(history[-1], owner["spec"]["template"]))
            return self._remember(owner, aliased)
        wanted = make(owner, number, collisions)
        try:
            return self._remember(owner, await self._api.create(wanted))
        except ApiError as error:
            if not error.already_exists:
                raise
        existing = await self._api.get(meta.name(wanted), meta.namespace(wanted))
        if meta.is_controlled_by(existing, owner) and same(existing, owner):
            return self._remember(owner, existing)
        if meta.controller_of(existing) is None and same(existing, owner):
            return existing  # an orphan that the cache does not show yet: its watch event has it adopted
        raise HashCollision(meta.name(wanted))

    def _remember(self, owner: _Owner, revision: v1.ControllerRevision) -> v1.ControllerRevision:
        self._written.setdefault(meta.uid(owner), {})[meta.name(revision)] = revision
        return revision

    def forget(self, uid: str) -> None:
        self._written.pop(uid, None)

    async def truncate(self, owner: _Owner, history: list[v1.ControllerRevision], live: set[str]) -> None:
        """Delete the oldest revisions beyond ``revisionHistoryLimit``, except those named in ``live``."""
        limit = owner["spec"].get("revisionHistoryLimit")
        limit = _DEFAULT_HISTORY_LIMIT if limit is None else limit
        if owner["kind"] == "DaemonSet":  # its limit also counts the old revisions that pods still use
            limit = max(0, limit - sum(meta.name(revision) in live for revision in history[:-1]))
        for revision in obsolete(history, live, limit):
            try:
                await self._api.delete(meta.name(revision), meta.namespace(revision), uid=meta.uid(revision))
            except ApiError as error:
                if not error.not_found:
                    raise


class HashCollision(Exception):
    """Another revision has the name derived from this hash; incrementing the owner's collisionCount gives a new one."""
