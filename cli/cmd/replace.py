"""``mk8s replace``: overwrites objects with the content of files. Upstream: ``kubectl/pkg/cmd/replace``."""

from __future__ import annotations

from typing import TYPE_CHECKING

from minik8s.apimachinery.meta import Object
from minik8s.cli.cmd.create import send_raw
from minik8s.cli.resource import builder, writer
from minik8s.cli.resource.builder import Info
from minik8s.cli.resource.deletion import wait_for_deletions
from minik8s.cli.resource.last_applied import saved
from minik8s.cli.util.errors import CliError, Failures
from minik8s.cli.util.session import Session, with_timeout
from minik8s.kubeclient.rest import ApiError

if TYPE_CHECKING:
    from minik8s.cli.options.commands import ReplaceOptions


async def replace(session: Session, options: ReplaceOptions) -> int:
    """Replace each object of the files. With ``--force``, delete them all first and create them again."""
    if options.raw:
        return await send_raw(session, options, "PUT")
    failures = Failures()
    items = await builder.from_files(session, options, failures)
    if options.force:
        if not (items or failures.any):
            print("No resources found")
            raise CliError("no objects passed to replace")
        if failures.any:  # nothing is deleted unless all the files are understood
            return failures.report()
        await _delete_first(session, options, items)

    for item in items:
        body = saved(item.obj, options.save_config)
        try:
            if not item.name and not options.force:
                raise CliError(f'error when replacing "{item.source}": resource name may not be empty')
            if not options.force and writer.dry_run(options) != "client":
                body = await _with_resource_version(session, item, body)
            method = "POST" if options.force else "PUT"
            changed = await writer.send(session, options, method, item, body, subresource=options.subresource or None)
        except (ApiError, CliError) as error:
            failures.add(error, "" if options.force else f'replacing "{item.source}"')
            continue
        writer.report(options, item.label, "replaced", changed)
    return failures.report()


async def _with_resource_version(session: Session, item: Info, body: Object) -> Object:
    """Give a manifest without a resourceVersion the live object's: a custom resource cannot be updated without one."""
    if body["metadata"].get("resourceVersion"):
        return body
    live = await item.resource.at(session.client).get(item.name, item.namespace)
    return {**body, "metadata": {**body["metadata"], "resourceVersion": live["metadata"]["resourceVersion"]}}


async def _delete_first(session: Session, options: ReplaceOptions, items: list[Info]) -> None:
    """Delete those of the objects that exist, and wait until they are gone."""
    if writer.dry_run(options) != "none":
        raise CliError("--dry-run can not be used when --force is set")
    grace = options.grace_period if options.grace_period >= 0 else None
    deleted = []
    for item in items:
        if not item.name:
            raise CliError(f'error when deleting "{item.source}": resource name may not be empty')
    for item in items:
        client = item.resource.at(session.client)
        try:
            live = await client.get(item.name, item.namespace)
            policy = options.cascade.capitalize()
            await client.delete(item.name, item.namespace, grace_period_seconds=grace, propagation_policy=policy)
        except ApiError as error:
            if error.not_found:
                continue
            raise
        print(
            item.label if options.output == "name" else f'{item.resource.full_name} "{item.name}" deleted', flush=True
        )
        deleted.append((item, live["metadata"]["uid"]))
    try:
        await with_timeout(session, options.timeout, wait_for_deletions, deleted)
    except TimeoutError:
        raise CliError("timed out waiting for the condition") from None
