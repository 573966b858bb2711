"""``mk8s edit``: changes objects in the user's editor. Upstream: ``kubectl/pkg/cmd/edit``."""

import contextlib
import json
import os
import shlex
import subprocess
import sys
import tempfile
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

from minik8s.apimachinery.meta import Object
from minik8s.cli.cmd import pruning
from minik8s.cli.cmd.apply import merge
from minik8s.cli.cmd.create import send_raw, with_last_applied
from minik8s.cli.cmd.delete import until_gone
from minik8s.cli.printers import printing
from minik8s.cli.resource import builder, manifests, writer
from minik8s.cli.resource.builder import Info
from minik8s.cli.util.flags import Options
from minik8s.cli.util.session import CliError, Failures, Session, say_error, within
from minik8s.componentbase import reader
from minik8s.kubeclient.rest import APPLY_PATCH, MERGE_PATCH, STRATEGIC_MERGE_PATCH, ApiError

_HEADER = """# Please edit the object below. Lines beginning with a '#' will be ignored,
# and an empty file will abort the edit. If an error occurs while saving this file will be
# reopened with the relevant failures.
#
"""


async def edit(session: Session, options: Options) -> int:
    chosen = await builder.select(session, options, options.words)
    options.dry_run = "none"
    code = 0
    for item in chosen:
        code = await _edit_one(session, options, item) or code
    return code


async def _edit_one(session: Session, options: Options, item: Info) -> int:
    original = printing.without_managed_fields(item.found)

    async def send(body: str) -> Object:
        [modified] = manifests.parse(body.encode(), "the edited file")
        return await _send_edited(session, options, item, original, modified)

    return await edit_text(options, item, printing.dump_yaml(original), send)


async def edit_text(options: Options, item: Info, text: str, send: Callable[[str], Awaitable[Object]]) -> int:
    """Reopen the editor until ``send`` accepts the text or the user cancels. ``send`` returns the object to print."""
    complaint, refused = "", ""
    while True:
        written = opened(_HEADER + complaint + text, windows=options.windows_line_endings)
        body = "\n".join(line for line in written.split("\n") if not line.startswith("#"))
        if body.strip() == text.strip():
            if refused:
                path = _kept(body)
                print(f'error: {refused}\nA copy of your changes has been stored to "{path}"', file=sys.stderr)
                raise CliError("Edit cancelled, no valid changes were saved.")
            print("Edit cancelled, no changes made.", file=sys.stderr)
            return 0
        if not body.strip():
            print("Edit cancelled, saved file was empty.", file=sys.stderr)
            return 0
        text = body
        try:
            changed = await send(body)
        except (ApiError, CliError, ValueError) as error:
            refused = (
                f'{item.resource.plural} "{item.name}" was not valid: {error}'
                if isinstance(error, ApiError)
                else str(error)
            )
            complaint = "".join(f"# {line}\n" for line in refused.splitlines()) + "#\n"
            continue
        writer.report(options, item.label, "edited", changed)
        return 0


async def _send_edited(session: Session, options: Options, item: Info, original: Object, modified: Object) -> Object:
    from minik8s.apimachinery.patch import PatchError, json_merge, strategic_diff
    from minik8s.apimachinery.schema.definitions import schema_of_kind

    for field in ("apiVersion", "kind"):
        if modified.get(field) != original.get(field):
            raise CliError(f"{field} cannot be changed")
    if (modified.get("metadata") or {}).get("name") != item.name:
        raise CliError("At least one of apiVersion, kind and name was changed")
    if options.save_config:
        modified = with_last_applied(modified)
    schema = schema_of_kind(item.resource.group, item.resource.version, item.resource.kind)
    how: dict[str, Any] = {"subresource": options.subresource or None}
    if schema is None:
        patch, how["content_type"] = json_merge.diff(original, modified), MERGE_PATCH
    else:
        try:
            patch, how["content_type"] = strategic_diff.two_way(original, modified, schema), STRATEGIC_MERGE_PATCH
        except PatchError as error:
            raise CliError(str(error)) from None
    if options.output_patch:
        print("Patch:", json.dumps(patch, separators=(",", ":")))
    return await writer.send(session, options, "PATCH", item, patch, **how)


def opened(text: str, *, windows: bool = False) -> str:
    """Open the text in the user's editor and return the saved result."""
    text = text.replace("\n", "\r\n") if windows else text
    editor = os.environ.get("KUBE_EDITOR") or os.environ.get("EDITOR") or "vi"
    path = Path(_kept(text))
    try:
        done = subprocess.run([*shlex.split(editor), str(path)], check=False)
        if done.returncode:
            raise CliError(f'there was a problem with the editor "{editor}"')
        edited = reader.decode(path.read_bytes(), "the edited file", lambda warning: say_error(f"Warning: {warning}"))
        return edited.replace("\r\n", "\n").replace("\r", "\n")
    except FileNotFoundError:
        raise CliError(f'unable to launch the editor "{editor}"') from None
    finally:
        path.unlink(missing_ok=True)


def _kept(text: str) -> str:
    with tempfile.NamedTemporaryFile(
        "w", encoding="utf-8", newline="", prefix="mk8s-edit-", suffix=".yaml", delete=False
    ) as file:
        file.write(text)
    return file.name


async def replace(session: Session, options: Options) -> int:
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
    return failures.told()


async def _delete_first(session: Session, options: Options, item: Info) -> None:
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
    await within(session, options.timeout, until_gone, item, live["metadata"]["uid"])


async def diff(session: Session, options: Options) -> int:
    """Compare live objects with the result of applying the files. Return 1 if they differ and 2 on error, like diff."""
    try:
        pruning.check(options)
        items = builder.labelled(await builder.from_files(session, options), options.selector)
        going = await pruning.going(session, options, [item.found for item in items]) if options.prune else []
        with (
            tempfile.TemporaryDirectory(prefix="LIVE-") as live,
            tempfile.TemporaryDirectory(prefix="MERGED-") as merged,
        ):
            for item in items + going:
                now, then = (item.found, {}) if item in going else await _now_and_then(session, options, item)
                if item.resource.kind == "Secret":
                    now, then = _masked(now, then)
                group = f"{item.resource.group}." if item.resource.group else ""
                name = f"{group}{item.resource.version}.{item.resource.kind}.{item.namespace or ''}.{item.name}"
                for folder, obj in ((live, now), (merged, then)):
                    shown = obj if options.show_managed_fields or not obj else printing.without_managed_fields(obj)
                    Path(folder, name).write_text(printing.dump_yaml(shown) if obj else "")
            program = shlex.split(os.environ.get("KUBECTL_EXTERNAL_DIFF") or "diff -u -N")
            sys.stdout.flush()
            return subprocess.run([*program, live, merged], check=False).returncode  # noqa: ASYNC221
    except (ApiError, CliError, OSError) as error:
        from minik8s.cli.util.session import explained

        print(explained(error, options), file=sys.stderr)
        return 2


async def _now_and_then(session: Session, options: Options, item: Info) -> tuple[Object, Object]:
    """Return the live object (empty if it does not exist) and the result of a dry-run apply."""
    client = item.resource.at(session.client)
    live: Object = {}
    with contextlib.suppress(ApiError):
        live = await client.get(item.name, item.namespace)
    params = {"dryRun": "All", "fieldManager": options.field_manager}
    path = client.path(item.namespace, item.name)
    if options.server_side:
        params |= {"force": "true" if options.force_conflicts else "false", "fieldManager": "kubectl"}
        return live, await session.client.json("PATCH", path, body=item.found, content_type=APPLY_PATCH, params=params)
    if not live:
        return {}, await session.client.json("POST", client.path(item.namespace), body=item.found, params=params)
    # As in kubectl, the last-applied-configuration annotation does not count as a difference.
    patch, content_type = merge(item, item.found, live)
    if not patch:
        return live, live
    return live, await session.client.json("PATCH", path, body=patch, content_type=content_type, params=params)


def _masked(now: Object, then: Object) -> tuple[Object, Object]:
    """Replace the values in two versions of a Secret with asterisks, marking those that differ."""
    one, other = dict(now.get("data") or {}), dict(then.get("data") or {})
    masked: list[dict[str, str]] = [{}, {}]
    for key in {**one, **other}:
        same = one.get(key) == other.get(key)
        for number, values in enumerate((one, other)):
            if key in values:
                both = key in one and key in other
                masked[number][key] = "***" if same or not both else f"*** ({'before' if number == 0 else 'after'})"
    return {**now, "data": masked[0]} if now else now, {**then, "data": masked[1]} if then else then
