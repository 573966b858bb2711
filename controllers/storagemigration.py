"""Runs StorageVersionMigrations: rewrites every object of a resource unchanged, so that it is stored in the current
format.

The format changes with a custom resource's storage version and with the encryption key. Migrations of one resource
run in sequence. A CRD's status reports the progress and, at the end, only the remaining stored version (KEP-4192).
"""

import logging
from typing import Any, override

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.controllers.loop import BaseController, Context
from minik8s.kubeclient import ApiError
from minik8s.kubeclient.discovery import ApiResource, preferred

log = logging.getLogger(__name__)

_PAGE_SIZE = 500
_APPLY = "application/apply-patch+yaml"
_DONE = ("Succeeded", "Failed")
#: How long a migration waits for its resource to be served, since its CRD may have been applied together with it.
_DISCOVERY_SECONDS = 60
_POLL_SECONDS = 2


def resource_of(migration: Object) -> str:
    """Return the migration's resource as ``plural.group``, such as ``secrets`` or ``shirts.example.com``."""
    resource = migration["spec"]["resource"]
    return f"{resource['resource']}.{resource.get('group') or ''}".rstrip(".")


def is_true(migration: Object, *types: str) -> bool:
    """Return whether the migration has a True condition of any of these types."""
    conditions = (meta.get_condition(migration, type_) for type_ in types)
    return any(condition is not None and condition["status"] == "True" for condition in conditions)


def next_of(migrations: list[Object]) -> Object | None:
    """Return the next migration to process for one resource: the running one, else the oldest unfinished one."""
    unfinished = [migration for migration in migrations if not is_true(migration, *_DONE)]

    def rank(migration: Object) -> tuple[bool, str, str]:
        return not is_true(migration, "Running"), migration["metadata"]["creationTimestamp"], meta.name(migration)

    return min(unfinished, key=rank, default=None)


class StorageVersionMigrator(BaseController):
    name = "storage-version-migrator-controller"
    shares_cache = True  # it never modifies a cached object
    workers = 1

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self.migrations = self.watch("storagemigration.k8s.io/v1", "storageversionmigrations")
        self.api = self.client.resource("storagemigration.k8s.io/v1", "storageversionmigrations")
        self.definitions = self.client.resource("apiextensions.k8s.io/v1", "customresourcedefinitions")
        self.migrations.on_any(lambda migration: self.queue.add(resource_of(migration)))

    @override
    async def reconcile(self, key: str) -> None:
        migration = next_of([candidate for candidate in self.migrations.list() if resource_of(candidate) == key])
        if migration is None:
            return
        resources = [
            candidate
            for candidate in await preferred(self.client)
            if f"{candidate.plural}.{candidate.group}".rstrip(".") == key
        ]
        if not resources:
            if self.clock() < meta.parse_time(migration["metadata"]["creationTimestamp"]) + _DISCOVERY_SECONDS:
                self.queue.add_after(key, _POLL_SECONDS)
            else:
                await self._set_condition(migration, "Failed", "resource does not exist in discovery")
            return
        if not is_true(migration, "Running"):
            await self._update_crd(key, True, "MigrationRunning", f"Migration {meta.name(migration)} is running")
            migration = await self._set_condition(migration, "Running", "The migration is running")
        try:
            await self._rewrite_all(resources[0])
        except ApiError as error:
            if error.code >= 500 or error.code == 429:
                raise  # retry later
            log.warning("%s: %s", key, error)
            await self._update_crd(key, False, "MigrationFailed", "The migration has failed")
            await self._set_condition(migration, "Failed", "migration encountered unhandled error")
        else:
            await self._update_crd(key, False, "MigrationSucceeded", "The migration has succeeded")
            await self._set_condition(migration, "Succeeded", "")

    async def _rewrite_all(self, resource: ApiResource) -> None:
        """Rewrite each object with an empty apply. A conflict means that it was rewritten or deleted already."""
        api = self.client.resource(resource.api_version, resource.plural, metadata_only=True)
        continue_token = ""
        while True:
            page = await api.list(limit=_PAGE_SIZE, continue_=continue_token)
            continue_token = page["metadata"].get("continue") or ""
            for item in page["items"]:
                metadata = item["metadata"]
                empty_patch = {
                    "apiVersion": resource.api_version,
                    "kind": resource.kind,
                    "metadata": {"uid": metadata["uid"], "resourceVersion": metadata["resourceVersion"]},
                }
                try:
                    await api.patch(
                        metadata["name"],
                        empty_patch,
                        metadata.get("namespace"),
                        content_type=_APPLY,
                        field_manager=self.name,
                    )
                except ApiError as error:
                    if not error.conflict and not error.not_found:
                        raise
            if not continue_token:
                return

    async def _set_condition(self, migration: Object, type_: str, message: str) -> Object:
        """Set a condition on the migration; Succeeded and Failed also set Running to False."""
        status: dict[str, Any] = {**(migration.get("status") or {})}
        status["conditions"] = [dict(condition) for condition in status.get("conditions") or ()]
        generation = migration["metadata"].get("generation", 0)

        def put(type_: str, value: str, reason: str, message: str) -> None:
            condition = {"type": type_, "status": value, "reason": reason, "message": message}
            meta.set_condition(status, {**condition, "observedGeneration": generation})

        if type_ == "Running":
            put(type_, "True", "MigrationRunning", message)
        else:
            put("Running", "False", "MigrationCompleted", "Migration completed")
            put(type_, "True", f"StorageVersionMigration{type_}", message)
        return await self.api.update_status({**migration, "status": status})

    async def _update_crd(self, name: str, running: bool, reason: str, message: str) -> None:
        """Set the StorageMigrating condition of the CRD ``name`` to ``running``. Do nothing for a built-in resource.

        If ``reason`` is MigrationSucceeded, also reduce ``status.storedVersions`` to the storage version, unless the
        CRD's generation changed during the migration.
        """
        try:
            definition = await self.definitions.get(name)
        except ApiError as error:
            if error.not_found:
                return  # the kind is built in
            raise
        generation = definition["metadata"]["generation"]
        status = {"conditions": definition["status"]["conditions"]}
        start_condition = meta.get_condition(definition, "StorageMigrating")
        if reason == "MigrationSucceeded":
            if start_condition is not None and start_condition.get("observedGeneration") == generation:
                status["storedVersions"] = [
                    version["name"] for version in definition["spec"]["versions"] if version["storage"]
                ]
                message += " and the stored versions have been updated"
            else:
                message += " but the stored versions have not been updated due to a generation mismatch"
        condition = {"type": "StorageMigrating", "status": str(running), "reason": reason, "message": message}
        meta.set_condition(status, {**condition, "observedGeneration": generation})
        precondition = {"resourceVersion": definition["metadata"]["resourceVersion"]}
        await self.definitions.patch(name, {"metadata": precondition, "status": status}, subresource="status")
