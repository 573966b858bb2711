"""``mk8s replace``: overwrites objects with the content of files. Upstream: ``kubectl/pkg/cmd/replace``."""

from minik8s.apimachinery.meta import Object
from minik8s.cli.cmd.deleting import delete_all
from minik8s.cli.command import declare
from minik8s.cli.flaggroups import (
    DeleteFlags,
    GeneratorFlags,
    RawFlags,
    SubresourceFlags,
    ValidateFlags,
    field_manager_flag,
)
from minik8s.cli.resource import builder, writer
from minik8s.cli.resource.builder import Info
from minik8s.cli.resource.deletion import wait_until_gone
from minik8s.cli.resource.last_applied import saved
from minik8s.cli.util.errors import CliError, Failures
from minik8s.cli.util.session import Session
from minik8s.kubeclient.rest import ApiError


class ReplaceOptions(SubresourceFlags, ValidateFlags, GeneratorFlags, DeleteFlags, RawFlags):
    field_manager: str = field_manager_flag("kubectl-replace")


@declare(
    "replace",
    ReplaceOptions,
    usage="-f FILENAME",
    examples="mk8s get pod web-0 -o yaml | sed 's/nginx:1.26/nginx:1.27/' | mk8s replace -f -",
)
async def replace(session: Session, options: ReplaceOptions) -> int:
    """Replace each object of the files. With ``--force``, delete them all first and create them again."""
    _check_flags(options)
    if options.raw:
        return await writer.send_raw(session, options, "PUT")
    failures = Failures()
    if options.force and options.words:
        await builder.resolve(session, options, options.words)  # refuses names beside files
    items = await builder.from_files(session, options, failures)
    if options.force:
        if not (items or failures.any):
            print("No resources found")
            raise CliError("no objects passed to replace")
        if failures.any:  # nothing is deleted unless all the files are understood
            return failures.report()
        await _delete_first(session, options, items, failures)
        if failures.any:
            return failures.report()

    for item in items:
        body = saved(item.obj, options.save_config)
        try:
            if not item.name and not options.force:
                raise CliError(f'error when replacing "{item.source}": resource name may not be empty')
            if not options.force and writer.dry_run(options) != "client":
                body = await _with_resource_version(session, item, body)
            method = "POST" if options.force else "PUT"
            subresource = None if options.force else options.subresource
            changed = await writer.send(session, options, method, item, body, subresource=subresource)
        except (ApiError, CliError) as error:
            failures.add(error, "" if options.force else f'replacing "{item.source}"')
            continue
        writer.report(options, item.label, "replaced", changed)
    return failures.report()


def _check_flags(options: ReplaceOptions) -> None:
    writer.check(options)
    if options.grace_period >= 0 and not options.force:
        raise CliError("--grace-period must have --force specified")
    if options.timeout and not options.force:
        raise CliError("--timeout must have --force specified")
    if options.force and writer.dry_run(options) != "none":
        raise CliError("--dry-run can not be used when --force is set")


async def _with_resource_version(session: Session, item: Info, body: Object) -> Object:
    """Give a manifest without a resourceVersion the live object's: a custom resource cannot be updated without one."""
    if body["metadata"].get("resourceVersion"):
        return body
    try:
        live = await item.resource.at(session.client).get(item.name, item.namespace)
    except ApiError as error:
        if error.not_found:  # some kinds are created by an update
            return body
        raise
    return {**body, "metadata": {**body["metadata"], "resourceVersion": live["metadata"]["resourceVersion"]}}


async def _delete_first(session: Session, options: ReplaceOptions, items: list[Info], failures: Failures) -> None:
    """Delete those of the objects that exist, and wait until they are gone."""
    for item in items:
        if not item.name:
            raise CliError(f'error when deleting "{item.source}": resource name may not be empty')
    options.grace_period = options.grace_period or 1  # here --force does not mean an immediate deletion
    await wait_until_gone(session, await delete_all(session, options, items, failures), options.timeout)
