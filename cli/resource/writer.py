"""What the commands that write have in common: ``--dry-run``, ``--validate``, ``--field-manager``, and saying what was done."""

import sys
from typing import Any

from minik8s.apimachinery.meta import Object
from minik8s.cli.printers import printing
from minik8s.cli.resource.builder import Info
from minik8s.cli.util.flags import Options
from minik8s.cli.util.session import CliError, Session

#: How a result ends that a dry run has not made true.
SUFFIXES = {"none": "", "client": " (dry run)", "server": " (server dry run)"}
_VALIDATION = {"strict": "Strict", "true": "Strict", "warn": "Warn", "ignore": "Ignore", "false": "Ignore"}


def dry_run(options: Options) -> str:
    """``none``, ``client`` or ``server``."""
    if options.dry_run == "unchanged":
        print("--dry-run is deprecated and can be replaced with --dry-run=client.", file=sys.stderr)
        options.dry_run = "client"
    if options.dry_run not in SUFFIXES:
        raise CliError(f'Invalid dry-run value ({options.dry_run}). Must be "none", "server", or "client".')
    return "client" if getattr(options, "local", False) else str(options.dry_run)


def params(options: Options) -> dict[str, str]:
    """The query of a write."""
    found = {
        "dryRun": "All" if dry_run(options) == "server" else "",
        "fieldManager": getattr(options, "field_manager", ""),
    }
    if hasattr(options, "validate"):
        if options.validate not in _VALIDATION:
            raise CliError(
                f"invalid - validate option {options.validate!r}; must be one of: strict (or true), warn, ignore (or false)"
            )
        found["fieldValidation"] = _VALIDATION[options.validate]
    return found


def report(options: Options, label: str, done: str, obj: Object) -> None:
    """``deployment.apps/web scaled``, or the object itself where ``-o`` asks for it."""
    if printing.wanted(options):
        printing.print_wanted(options, [obj], [label], as_list=False)
    else:
        print(f"{label} {done}{SUFFIXES[getattr(options, 'dry_run', 'none')]}", flush=True)


async def send(session: Session, options: Options, method: str, item: Info, body: Any, **how: Any) -> Object:
    """POST, PUT or PATCH of one object; with ``--dry-run=client`` nothing is sent and the body comes back.

    ``how``: ``content_type`` and ``subresource``.
    """
    if dry_run(options) == "client":
        return body
    name = "" if method == "POST" else item.name
    path = item.resource.at(session.client).path(item.namespace, name, how.pop("subresource", None))
    return await session.client.json(method, path, body=body, params=params(options), **how)
