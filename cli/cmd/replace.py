"""``mk8s replace``: overwrites objects with the content of files. Upstream: ``kubectl/pkg/cmd/replace``."""

from __future__ import annotations

from typing import TYPE_CHECKING

from minik8s.cli.cmd.create import send_raw
from minik8s.cli.resource import builder, writer
from minik8s.cli.resource.builder import Info
from minik8s.cli.resource.deletion import wait_for_deletion
from minik8s.cli.resource.last_applied import with_last_applied
from minik8s.cli.util.errors import CliError, Failures
from minik8s.cli.util.session import Session, with_timeout
from minik8s.kubeclient.rest import ApiError

if TYPE_CHECKING:
    from minik8s.cli.options.deploy import ReplaceOptions


async def replace(session: Session, options: ReplaceOptions) -> int:
    if options.raw:
        return await send_raw(session, options, "PUT")
    failures = Failures()
    for item in await builder.from_files(session, options):
        body = with_last_applied(item.found) if options.save_config else item.found
        try:
            if options.force:
                await _delete_first(session, options, item)
                body["metadata"] = {k: v for k, v in body["metadata"].items() if k not in ("resourceVersion", "uid")}
            method = "POST" if options.force else "PUT"
            changed = await writer.send(session, options, method, item, body, subresource=options.subresource or None)
        except ApiError as error:
            failures.add(error, f'replacing "{item.source}"')
            continue
        writer.report(options, item.label, "replaced", changed)
    return failures.report()


async def _delete_first(session: Session, options: ReplaceOptions, item: Info) -> None:
    if writer.dry_run(options) != "none":
        raise CliError("--dry-run can not be used when --force is set")
    client = item.resource.at(session.client)
    try:
        live = await client.get(item.name, item.namespace)
        grace = options.grace_period if options.grace_period >= 0 else None
        how = options.cascade.capitalize()
        await client.delete(item.name, item.namespace, grace_period_seconds=grace, propagation_policy=how)
    except ApiError as error:
        if error.not_found:
            return
        raise
    print(f'{item.resource.full_name} "{item.name}" deleted', flush=True)
    await with_timeout(session, options.timeout, wait_for_deletion, item, live["metadata"]["uid"])
