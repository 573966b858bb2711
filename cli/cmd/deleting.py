"""Deletes objects and reports each, for ``delete``, ``replace --force`` and ``run --rm``."""

from minik8s.cli.flaggroups import DeleteFlags
from minik8s.cli.resource import builder, writer
from minik8s.cli.util.errors import CliError, Failures
from minik8s.cli.util.session import Session
from minik8s.kubeclient.rest import ApiError


async def delete_all(
    session: Session,
    options: DeleteFlags,
    items: list[builder.Info],
    failures: Failures,
    *,
    ignore_not_found: bool = True,
    quiet: bool = False,
) -> list[tuple[builder.Info, str]]:
    """Delete and report the objects, and return them with the UIDs to wait for. Errors go to ``failures``."""
    terminating = []
    for item in items:
        doing = f'deleting "{item.source}"' if item.source else ""
        try:
            terminating.append((item, await writer.delete(session, options, item)))
        except CliError as error:
            failures.add(CliError(f"error when {doing}: {error}") if doing else error)
        except ApiError as error:
            if not (error.not_found and ignore_not_found):
                failures.add(error, doing)
        else:
            if not quiet:
                _print_deleted(options, item)
    return terminating


def _print_deleted(options: DeleteFlags, item: builder.Info) -> None:
    if options.output == "name":
        print(item.label, flush=True)
        return
    forced = "force " if options.grace_period == 0 else ""
    place = f" from {item.namespace} namespace" if item.namespace else ""
    suffix = writer.SUFFIXES[writer.dry_run(options)]
    print(f'{item.resource.full_name} "{item.name}" {forced}deleted{place}{suffix}', flush=True)
