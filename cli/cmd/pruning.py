"""``mk8s apply --prune``: deletes previously applied objects that are no longer in the files."""

from minik8s.apimachinery.meta import Object
from minik8s.cli import flags
from minik8s.cli.flaggroups import AllFlags, DeleteFlags, GlobalOptions, SelectorFlags
from minik8s.cli.resource import writer
from minik8s.cli.resource.builder import Info, Selection, list_all
from minik8s.cli.resource.deletion import wait_until_gone
from minik8s.cli.resource.last_applied import LAST_APPLIED
from minik8s.cli.util.discovery import ApiResource
from minik8s.cli.util.errors import CliError, print_error
from minik8s.cli.util.session import Session

#: The default allowlist, in the group/version/kind form of ``--prune-allowlist``.
_DEFAULT_ALLOWLIST = (
    "core/v1/ConfigMap", "core/v1/Endpoints", "core/v1/Namespace", "core/v1/PersistentVolumeClaim",
    "core/v1/PersistentVolume", "core/v1/Pod", "core/v1/ReplicationController", "core/v1/Secret", "core/v1/Service",
    "batch/v1/Job", "batch/v1/CronJob", "networking.k8s.io/v1/Ingress",
    "apps/v1/DaemonSet", "apps/v1/Deployment", "apps/v1/ReplicaSet", "apps/v1/StatefulSet",
)  # fmt: skip


class PruneFlags(SelectorFlags):
    """The pruning flags of ``apply`` and ``diff``."""

    prune: bool = flags.boolean("delete previously applied objects that are no longer in the files; needs -l or --all")
    prune_allowlist: list[str] = flags.string_array("prune only this group/version/kind; may be repeated")


def check(options: PruneFlags) -> None:
    """Raise CliError if ``--prune`` has neither ``--all`` nor a selector, or has both."""
    selects_all = not isinstance(options, AllFlags) or options.all  # diff has no --all flag
    if options.prune and not (selects_all or Selection.of(options).selector):
        raise CliError(
            "all resources selected for prune without explicitly passing --all. To prune all resources, pass the "
            "--all flag. If you did not mean to prune all resources, specify a label selector"
        )
    Selection.of(options).refuse_all_with_selector()


async def kinds(session: Session, options: PruneFlags) -> list[ApiResource]:
    """Return the resources to search for prunable objects. Raises CliError for a bad allowlist entry."""
    resources = []
    for text in options.prune_allowlist or _DEFAULT_ALLOWLIST:
        parts = text.split("/")
        if len(parts) != 3:
            raise CliError(f"invalid GroupVersionKind format: {text}, please follow <group/version/kind>")
        group, version, kind = parts
        api_version = version if group in ("core", "") else f"{group}/{version}"
        resource = await session.mapper.by_kind(api_version, kind)
        if resource is None:
            raise CliError(f'no matches for kind "{kind}" in version "{api_version}"')
        resources.append(resource)
    if options.namespace and not options.prune_allowlist:
        print_error(
            "Warning: cluster-scoped objects are pruned even with --namespace; use --prune-allowlist to choose the "
            "kinds to prune"
        )
    return resources


async def prune(
    session: Session, options: DeleteFlags, looked_through: list[ApiResource], applied: list[Object]
) -> None:
    deleted: list[tuple[Info, str]] = []
    for item in await _find_prunable(session, options, looked_through, applied):
        deleted.append((item, await writer.delete(session, options, item)))
        writer.report(options, item.label, "pruned", item.obj)
    if options.wait:
        await wait_until_gone(session, deleted, options.timeout)


async def prunable(session: Session, options: PruneFlags, applied: list[Object]) -> list[Info]:
    """Return the objects that pruning would delete, without deleting them."""
    return await _find_prunable(session, options, await kinds(session, options), applied)


async def _find_prunable(
    session: Session, options: GlobalOptions, resources: list[ApiResource], applied: list[Object]
) -> list[Info]:
    """Return the objects that have the last-applied annotation but are not in ``applied``.

    Only the namespaces of the ``applied`` objects are searched, and that of ``--namespace``.
    """
    applied_keys = {(obj["kind"], obj["metadata"].get("namespace"), obj["metadata"]["name"]) for obj in applied}
    namespaces = dict.fromkeys(obj["metadata"]["namespace"] for obj in applied if obj["metadata"].get("namespace"))
    selector = SelectorFlags.of(options).selector
    if options.namespace:
        namespaces[options.namespace] = None
    places: list[tuple[ApiResource, str | None]]
    places = [(resource, namespace) for namespace in namespaces for resource in resources if resource.namespaced]
    places += [(resource, None) for resource in resources if not resource.namespaced]
    items = []
    for resource, namespace in places:
        listed = await list_all(session, options, resource, namespace, label_selector=selector)
        for obj in listed["items"]:
            meta = obj["metadata"]
            was_applied = LAST_APPLIED in (meta.get("annotations") or {})
            if was_applied and (resource.kind, namespace, meta["name"]) not in applied_keys:
                obj = {"apiVersion": resource.api_version, "kind": resource.kind, **obj}
                items.append(Info(resource, meta["name"], namespace, obj))
    return items
