"""``mk8s delete``: deletes by name, selector or file, and waits for removal. Upstream: ``kubectl/pkg/cmd/delete``."""

import sys

from minik8s.cli import flags
from minik8s.cli.cmd.deleting import delete_all
from minik8s.cli.command import declare
from minik8s.cli.flaggroups import (
    AllFlags,
    AllNamespacesFlags,
    DeleteFlags,
    DryRunFlags,
    FieldSelectorFlags,
    RawFlags,
    SelectorFlags,
    read_cascade,
)
from minik8s.cli.resource import builder, writer
from minik8s.cli.resource.deletion import wait_until_gone
from minik8s.cli.util.errors import CliError, Failures, print_error
from minik8s.cli.util.session import Session


class DeleteOptions(
    SelectorFlags, FieldSelectorFlags, AllNamespacesFlags, AllFlags, DryRunFlags, DeleteFlags, RawFlags
):
    cascade: str = flags.custom(
        read_cascade, "how to delete dependents: background, foreground or orphan", "background", implied="background"
    )
    force: bool = flags.boolean("remove objects at once, without waiting for the kubelet to confirm")
    grace_period: int = flags.integer(
        "seconds allowed for graceful termination (-1: the pod's own setting)", default=-1
    )
    ignore_not_found: bool = flags.boolean("do not fail if an object does not exist")
    interactive: bool = flags.boolean("list the objects and ask for confirmation first", short="i")
    now: bool = flags.boolean("the same as --grace-period=1")
    output: str = flags.string("set to name to print only type/name", short="o")
    raw: str = flags.string("send a DELETE request to this API path")
    timeout: float = flags.duration("how long to wait for the removal, such as 30s (0: no limit)")
    wait: bool = flags.boolean("wait until the objects have been removed", default=True)


@declare(
    "delete",
    DeleteOptions,
    usage="([-f FILENAME] | TYPE [(NAME | -l label | --all)])",
    examples="""
    mk8s delete pod web-0 --now
    mk8s delete deploy,svc -l app=web
    mk8s delete -f web.yaml --cascade=foreground
    """,
)
async def delete(session: Session, options: DeleteOptions) -> int:
    """Delete the selected objects, and wait until they are gone unless ``--wait=false``."""
    _complete(options)
    if options.raw:
        return await writer.send_raw(session, options, "DELETE")

    failures = Failures()
    items = await builder.select(session, options, options.words, fetch=False, failures=failures)
    if options.grace_period == 0:
        print_error(
            "Warning: Immediate deletion does not wait for confirmation that the running resource has been terminated. "
            "The resource may continue to run on the cluster indefinitely."
        )
    if not items and not failures.any:
        print("No resources found")
    if options.interactive and failures.any:
        return failures.report()
    if options.interactive and items and not _confirmed(items):
        print("deletion is cancelled")
        return 0
    is_scoped = options.namespace and not options.all_namespaces
    if is_scoped and not all(item.resource.namespaced for item in items):
        print_error("Warning: deleting cluster-scoped resources, not scoped to the provided namespace")

    terminating = await delete_all(session, options, items, failures, ignore_not_found=options.ignore_not_found)
    # After a failure the rest may never go, as a claim whose pod was not deleted.
    if options.wait and options.grace_period != 0 and not failures.any:
        await wait_until_gone(session, terminating, options.timeout)
    return failures.report()


def _complete(options: DeleteOptions) -> None:
    """Check the flags, and set those that others imply."""
    writer.check(options)
    options.grace_period = _grace_period(options)
    selection = builder.Selection.of(options)
    builder.refuse_all_with_others(options)
    if options.output not in ("", "name"):
        raise CliError(f"unexpected -o output mode: {options.output}. We only support '-o name'")
    if options.raw and options.interactive:
        raise CliError("--interactive can not be used with --raw")
    if (selection.all or selection.has_selector) and "ignore-not-found" not in options.given:
        options.ignore_not_found = True


def _confirmed(items: list[builder.Info]) -> bool:
    """List the objects and ask the user whether to delete them."""
    print("You are about to delete the following", len(items), "resource(s):")
    for item in items:
        print(item.label)
    print("Do you want to continue? (y/N): ", end="", flush=True)
    return sys.stdin.readline().strip().lower() == "y"


def _grace_period(options: DeleteOptions) -> int:
    """Return the grace period in seconds that the flags ask for, negative for the object's own."""
    if options.now:
        if options.grace_period != -1:
            raise CliError("--now and --grace-period cannot be specified together")
        options.grace_period = 1
    if options.grace_period == 0 and not options.force:
        return 1  # as in kubectl, 0 without --force still deletes gracefully
    if options.force and options.grace_period < 0:
        return 0
    if options.force and options.grace_period > 0:
        raise CliError("--force and --grace-period greater than 0 cannot be specified together")
    return options.grace_period
