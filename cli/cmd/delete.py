"""``mk8s delete``: deletes by name, selector or file, and waits for removal. Upstream: ``kubectl/pkg/cmd/delete``."""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING, Any

from minik8s.cli.resource import builder, writer
from minik8s.cli.resource.deletion import wait_for_deletions
from minik8s.cli.util.errors import CliError, Failures
from minik8s.cli.util.session import Session, with_timeout
from minik8s.kubeclient.rest import ApiError

if TYPE_CHECKING:
    from minik8s.cli.options.commands import DeleteOptions


_CASCADES = ("background", "foreground", "orphan")


async def delete(session: Session, options: DeleteOptions) -> int:
    """Delete the selected objects, and wait until they are gone unless ``--wait=false``."""
    if options.raw:
        response = await session.client.request("DELETE", options.raw)
        sys.stdout.write(response.content.decode())
        return 0
    grace = _grace_period(options)
    if options.cascade not in _CASCADES:
        raise CliError(f'invalid cascade value ({options.cascade}). Must be "background", "foreground", or "orphan"')
    if options.output not in ("", "name"):
        raise CliError(f"unexpected -o output mode: {options.output}. We only support '-o name'")

    failures = Failures()
    items = await builder.select(session, options, options.words, fetch=False, failures=failures)
    if not items and not failures.any:
        print("No resources found")
    if options.interactive and items and not _confirmed(items):
        print("deletion is cancelled")
        return 0
    is_immediate = options.force and grace == 0
    if is_immediate:
        print(
            "Warning: Immediate deletion does not wait for confirmation that the running resource has been terminated. "
            "The resource may continue to run on the cluster indefinitely.",
            file=sys.stderr,
        )

    terminating = await _delete_all(session, options, items, grace, failures)
    if options.wait and terminating and not is_immediate:
        try:
            await with_timeout(session, options.timeout, wait_for_deletions, terminating)
        except TimeoutError:
            raise CliError("timed out waiting for the condition") from None
    return failures.report()


async def _delete_all(
    session: Session, options: DeleteOptions, items: list[builder.Info], grace: int | None, failures: Failures
) -> list[tuple[builder.Info, str]]:
    """Delete the objects, and return those to wait for with their UIDs. Errors go to ``failures``."""
    terminating = []
    for item in items:
        if not item.name and writer.dry_run(options) != "client":  # the request would delete the whole collection
            failures.add(CliError(f'error when deleting "{item.source}": resource name may not be empty'))
            continue
        try:
            uid = await _delete_one(session, options, item, grace)
        except ApiError as error:
            if not (error.not_found and options.ignore_not_found):
                failures.add(error, f'deleting "{item.source}"' if item.source else "")
            continue
        if uid and options.dry_run == "none":
            terminating.append((item, uid))
    return terminating


def _confirmed(items: list[builder.Info]) -> bool:
    """List the objects and ask the user whether to delete them."""
    print("You are about to delete the following", len(items), "resource(s):")
    for item in items:
        print(item.label)
    print("Do you want to continue? (y/n): ", end="", flush=True)
    return sys.stdin.readline().strip() == "y"


def _grace_period(options: DeleteOptions) -> int | None:
    """Return the grace period in seconds that the flags ask for, or None for the object's own."""
    if options.now:
        if options.grace_period != -1:
            raise CliError("--now and --grace-period cannot be specified together")
        return 1
    if options.grace_period == 0 and not options.force:
        return 1  # as in kubectl, 0 without --force still deletes gracefully
    if options.force and options.grace_period < 0:
        return 0
    if options.force and options.grace_period > 0:
        raise CliError("--force and --grace-period greater than 0 cannot be specified together")
    return None if options.grace_period < 0 else options.grace_period


async def _delete_one(session: Session, options: DeleteOptions, item: builder.Info, grace: int | None) -> str:
    """Send the delete request and print the result. Return the UID to wait for, or an empty string if it is unknown."""
    if writer.dry_run(options) == "client":
        _print_deleted(options, item, grace)
        return ""
    body: dict[str, Any] = {
        "kind": "DeleteOptions",
        "apiVersion": "v1",
        "propagationPolicy": options.cascade.capitalize(),
    }
    if grace is not None:
        body["gracePeriodSeconds"] = grace
    params = {"dryRun": "All"} if options.dry_run == "server" else None
    path = item.resource.at(session.client).path(item.namespace, item.name)
    response = await session.client.json("DELETE", path, body=body, params=params)
    _print_deleted(options, item, grace)
    if response.get("kind") == "Status":
        return (response.get("details") or {}).get("uid") or ""
    return response["metadata"]["uid"]


def _print_deleted(options: DeleteOptions, item: builder.Info, grace: int | None) -> None:
    if options.output == "name":
        print(item.label, flush=True)
        return
    forced = "force " if options.force and grace == 0 else ""
    dry = {"client": " (dry run)", "server": " (server dry run)"}.get(options.dry_run, "")
    print(f'{item.resource.full_name} "{item.name}" {forced}deleted{dry}', flush=True)
