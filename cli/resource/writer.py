"""The one place from which commands write, so that none can forget ``--dry-run``. Upstream: ``resource.Helper``.

Every write ends in :func:`_request`, which checks the shared flags and applies the dry run. A test forbids the
client's writing methods anywhere else.
"""

import sys
from typing import Any, NamedTuple

from minik8s.apimachinery.meta import Object
from minik8s.cli.flaggroups import (
    DeleteFlags,
    DryRunFlags,
    FieldManagerFlags,
    FieldSelectorFlags,
    GlobalOptions,
    GracePeriodFlags,
    LocalFlags,
    OutputFlags,
    PrintFlags,
    RawFlags,
    SelectorFlags,
    ValidateFlags,
)
from minik8s.cli.printers import printing
from minik8s.cli.resource.builder import Info
from minik8s.cli.util.errors import CliError
from minik8s.cli.util.session import Session, request_timeout
from minik8s.util.formats import jsontext, reader
from minik8s.util.formats.duration import format_seconds
from minik8s.util.strconv import parse_bool

#: The suffix of a result line, by dry-run strategy.
SUFFIXES = {"none": "", "client": " (dry run)", "server": " (server dry run)"}
#: By ``--validate``, which may also be a boolean.
_VALIDATION = {"strict": "Strict", True: "Strict", "ignore": "Ignore", False: "Ignore", "warn": "Warn"}
_CASCADES = ("background", "foreground", "orphan")
#: The commands that have printed an object, so that the next one is a new YAML document.
_printed: set[OutputFlags] = set()


class _Flags(NamedTuple):
    """The flags that shape a write. ``validate`` and ``cascade`` are None for a command that lacks them."""

    dry_run: str
    local: bool
    field_manager: str
    validate: str | None
    cascade: str | None
    grace_period: int


class _Target(NamedTuple):
    """Where a write goes. The path is built late, because ``--local`` works without a client."""

    item: Info
    subresource: str | None = None
    is_collection: bool = False

    def path(self, session: Session) -> str:
        if not (self.item.name or self.is_collection):  # a DELETE would remove the whole collection
            raise CliError("resource name may not be empty")
        name = None if self.is_collection else self.item.name
        return self.item.resource.at(session.client).path(self.item.namespace, name, self.subresource)


def _flags(options: GlobalOptions) -> _Flags:
    """Return the write flags. Raises CliError if one is invalid."""
    flags = _Flags(
        dry_run=DryRunFlags.of(options).dry_run,
        local=LocalFlags.of(options).local,
        field_manager=FieldManagerFlags.of(options).field_manager,
        validate=options.validate if isinstance(options, ValidateFlags) else None,
        cascade=options.cascade if isinstance(options, DeleteFlags) else None,
        grace_period=GracePeriodFlags.of(options).grace_period,
    )
    if flags.dry_run not in SUFFIXES:
        raise CliError(f'Invalid dry-run value ({flags.dry_run}). Must be "none", "server", or "client".')
    if flags.local and flags.dry_run == "server":
        raise CliError("cannot specify --local and --dry-run=server - did you mean --dry-run=client?")
    if flags.validate is not None and not _validation(flags.validate):
        raise CliError(
            f'invalid - validate option "{flags.validate}"; must be one of: strict (or true), warn, ignore (or false)'
        )
    if flags.cascade not in (None, *_CASCADES):
        raise CliError(f'invalid cascade value ({flags.cascade}). Must be "background", "foreground", or "orphan"')
    return flags


def check(options: GlobalOptions) -> None:
    """Raise CliError if a write flag or the output format is invalid. Each write does this first."""
    _flags(options)
    if isinstance(options, PrintFlags):
        printing.check_format(options)


def dry_run(options: GlobalOptions) -> str:
    """Validate ``--dry-run`` and return ``none``, ``client`` or ``server``. ``--local`` implies ``client``."""
    flags = _flags(options)
    return "client" if flags.local else flags.dry_run


def params(options: GlobalOptions) -> dict[str, str]:
    """Return the ``dryRun``, ``fieldManager`` and ``fieldValidation`` query parameters of a write request."""
    flags = _flags(options)
    query = {"dryRun": "All" if flags.dry_run == "server" else "", "fieldManager": flags.field_manager}
    if flags.validate is not None:
        query["fieldValidation"] = _validation(flags.validate)
    return query


def report(options: OutputFlags, label: str, outcome: str, obj: Object) -> None:
    """Print a result line such as ``deployment.apps/web scaled``, or the object itself if ``-o`` is set."""
    if printing.output_format(options):
        if printing.output_format(options) == "yaml" and options in _printed:
            print("---")
        _printed.add(options)
        printing.print_with_flags(options, [obj], [label], as_list=False)
    else:
        print(f"{label} {outcome}{SUFFIXES[_flags(options).dry_run]}", flush=True)


def without_resource_version(manifest: Object) -> Object:
    """Return a manifest that can be created, also if it is the output of ``get -o yaml``."""
    return {**manifest, "metadata": {k: v for k, v in manifest["metadata"].items() if k != "resourceVersion"}}


async def send(
    session: Session,
    options: GlobalOptions,
    method: str,
    item: Info,
    body: Any,
    *,
    subresource: str | None = None,
    query: dict[str, str] | None = None,
    **request_options: Any,
) -> Object:
    """POST, PUT or PATCH one object and return the server's response, or ``body`` with ``--dry-run=client``.

    ``query`` adds to the parameters of the flags. A patch needs the keyword argument ``content_type``.
    """
    sent = without_resource_version(body) if method == "POST" else body
    target = _Target(item, subresource, is_collection=method == "POST" and not subresource)
    response = await _request(
        session, options, method, target, sent, params(options) | (query or {}), **request_options
    )
    return body if response is None else jsontext.loads(response)


async def delete(session: Session, options: GlobalOptions, item: Info, *, uid: str = "") -> str:
    """Delete an object as ``--cascade`` and ``--grace-period`` say. ``uid`` is a precondition.

    Return the UID to wait for, which is empty in a dry run or if the server does not tell it.
    """
    body = _delete_options(options)
    if uid:
        body["preconditions"] = {"uid": uid}
    response = await _request(session, options, "DELETE", _Target(item), body, {})
    if response is None or dry_run(options) == "server":
        return ""
    deleted = jsontext.loads(response)
    identity = deleted.get("details" if deleted.get("kind") == "Status" else "metadata") or {}
    return str(identity.get("uid", ""))


async def evict(session: Session, options: GlobalOptions, pod: Info) -> None:
    """Ask for a pod's eviction. Raises ApiError with code 429 if a disruption budget forbids it."""
    eviction = {
        "apiVersion": "policy/v1",
        "kind": "Eviction",
        "metadata": {"name": pod.name, "namespace": pod.namespace},
        "deleteOptions": _delete_options(options),
    }
    await send(session, options, "POST", pod, eviction, subresource="eviction")


async def send_raw(session: Session, options: RawFlags, method: str) -> int:
    """Send the single ``-f`` file unchanged to the path in ``--raw``, and print the response. DELETE needs no file."""
    if len(options.filename) > 1 or not (options.filename or method == "DELETE"):
        raise CliError("--raw can only use a single local file or stdin")
    # kubectl ignores a dry run here, and writes. What an arbitrary path makes of dryRun is unknown.
    if dry_run(options) != "none":
        raise CliError("--raw and --dry-run are mutually exclusive")
    others = {
        "recursive": options.recursive,
        "selector (-l)": SelectorFlags.of(options).selector,
        "field-selector": FieldSelectorFlags.of(options).field_selector,
        "output": options.output,
    }
    for flag, value in others.items():
        if value:
            raise CliError(f"--raw and --{flag} are mutually exclusive")
    if not options.raw.startswith("/"):
        raise CliError(f'--raw must be a valid URL path: parse "{options.raw}": invalid URI for request')
    body = None
    for path in options.filename:
        if path.startswith(("http://", "https://")):
            raise CliError("--raw cannot read from a url")
        body = sys.stdin.buffer.read() if path == "-" else reader.read_bytes(path)
    response = await _request(session, options, method, options.raw, body, {})
    sys.stdout.write((response or b"").decode())
    return 0


def _delete_options(options: GlobalOptions) -> Object:
    flags = _flags(options)
    body: Object = {}
    if flags.cascade:
        body["propagationPolicy"] = flags.cascade.capitalize()
    if flags.grace_period >= 0:
        body["gracePeriodSeconds"] = flags.grace_period
    if flags.dry_run == "server":  # upstream's server ignores the query of a DELETE that has a body
        body["dryRun"] = ["All"]
    return body


async def _request(
    session: Session,
    options: GlobalOptions,
    method: str,
    target: _Target | str,
    body: Any,
    query: dict[str, str],
    **request_options: Any,
) -> bytes | None:
    """Send a write and return the response's body, or None if the dry run is on the client."""
    check(options)
    strategy = dry_run(options)
    if strategy == "client":
        return None
    if strategy == "server":
        query = {**query, "dryRun": "All"}
    if "request-timeout" in options.given:  # so that the server gives up the write when we do
        query = {**query, "timeout": format_seconds(request_timeout(session.options))}
    path = target if isinstance(target, str) else target.path(session)
    return (await session.client.request(method, path, body=body, params=query, **request_options)).content


def _validation(text: str) -> str:
    """Return the ``fieldValidation`` for a value of ``--validate``; empty if that is invalid."""
    boolean = parse_bool(text)
    return _VALIDATION.get(text if boolean is None else boolean, "")
