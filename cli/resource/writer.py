"""Sends writes according to ``--dry-run``, ``--validate`` and ``--field-manager``, and prints their results."""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING, Any

from minik8s.apimachinery.meta import Object
from minik8s.cli.printers import printing
from minik8s.cli.resource.builder import Info
from minik8s.cli.util.errors import CliError
from minik8s.cli.util.session import Session

if TYPE_CHECKING:
    from minik8s.cli.options.shared import DryRunFlags, OutputFlags


#: The suffix of a result line, by dry-run strategy.
SUFFIXES = {"none": "", "client": " (dry run)", "server": " (server dry run)"}
_VALIDATION = {"strict": "Strict", "true": "Strict", "warn": "Warn", "ignore": "Ignore", "false": "Ignore"}
#: The commands that have printed an object, so that the next one is a new YAML document.
_printed: set[OutputFlags] = set()


def dry_run(options: DryRunFlags) -> str:
    """Validate ``--dry-run`` and return ``none``, ``client`` or ``server``. ``--local`` implies ``client``."""
    if options.dry_run == "unchanged":
        print("--dry-run is deprecated and can be replaced with --dry-run=client.", file=sys.stderr)
        options.dry_run = "client"
    if options.dry_run not in SUFFIXES:
        raise CliError(f'Invalid dry-run value ({options.dry_run}). Must be "none", "server", or "client".')
    return "client" if getattr(options, "local", False) else str(options.dry_run)


def params(options: DryRunFlags) -> dict[str, str]:
    """Return the ``dryRun``, ``fieldManager`` and ``fieldValidation`` query parameters of a write request."""
    query = {
        "dryRun": "All" if dry_run(options) == "server" else "",
        "fieldManager": getattr(options, "field_manager", ""),
    }
    if hasattr(options, "validate"):
        if options.validate not in _VALIDATION:
            raise CliError(
                f"invalid - validate option {options.validate!r}; must be one of: strict (or true), warn, "
                "ignore (or false)"
            )
        query["fieldValidation"] = _VALIDATION[options.validate]
    return query


def report(options: OutputFlags, label: str, outcome: str, obj: Object) -> None:
    """Print a result line such as ``deployment.apps/web scaled``, or the object itself if ``-o`` is set."""
    if printing.output_format(options):
        if printing.output_format(options) == "yaml" and options in _printed:
            print("---")
        _printed.add(options)
        printing.print_with_flags(options, [obj], [label], as_list=False)
    else:
        print(f"{label} {outcome}{SUFFIXES[getattr(options, 'dry_run', 'none')]}", flush=True)


def without_resource_version(manifest: Object) -> Object:
    """Return a manifest that can be created, also if it is the output of ``get -o yaml``."""
    return {**manifest, "metadata": {k: v for k, v in manifest["metadata"].items() if k != "resourceVersion"}}


async def send(
    session: Session, options: DryRunFlags, method: str, item: Info, body: Any, **request_options: Any
) -> Object:
    """POST, PUT or PATCH one object and return the server's response.

    With ``--dry-run=client``, return ``body`` without sending it. The keyword arguments may be ``content_type`` and
    ``subresource``.
    """
    if dry_run(options) == "client":
        return body
    name = "" if method == "POST" else item.name
    if not name and method != "POST":
        raise CliError("resource name may not be empty")
    if method == "POST":
        body = without_resource_version(body)
    path = item.resource.at(session.client).path(item.namespace, name, request_options.pop("subresource", None))
    return await session.client.json(method, path, body=body, params=params(options), **request_options)
