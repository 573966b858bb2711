"""``mk8s edit``: changes objects in the user's editor. Upstream: ``kubectl/pkg/cmd/edit``."""

import sys
from collections.abc import Awaitable, Callable
from functools import partial

from minik8s.apimachinery.meta import Object
from minik8s.cli import flags
from minik8s.cli.command import declare
from minik8s.cli.flaggroups import (
    EditorFlags,
    FieldManagerFlags,
    FilenameFlags,
    RecordFlags,
    SubresourceFlags,
    ValidateFlags,
    field_manager_flag,
)
from minik8s.cli.printers import printing
from minik8s.cli.resource import builder, manifests, patching, writer
from minik8s.cli.resource.builder import Info
from minik8s.cli.resource.last_applied import go_json, with_last_applied
from minik8s.cli.resource.recorder import recorded
from minik8s.cli.util.editor import launch_editor, save_temporary
from minik8s.cli.util.environment import environment_with_context
from minik8s.cli.util.errors import CliError
from minik8s.cli.util.session import Session, pretty_json
from minik8s.kubeclient.rest import ApiError
from minik8s.util.formats import jsonvalue

_HEADER = """# Please edit the object below. Lines beginning with a '#' will be ignored,
# and an empty file will abort the edit. If an error occurs while saving this file will be
# reopened with the relevant failures.
#
"""


class EditOptions(FilenameFlags, SubresourceFlags, ValidateFlags, FieldManagerFlags, RecordFlags, EditorFlags):
    save_config: bool = flags.boolean("store the manifest in the last-applied annotation, for a later apply")
    field_manager: str = field_manager_flag("kubectl-edit")
    output_patch: bool = flags.boolean("print the patch that is sent")
    subresource: str = flags.string("edit this subresource, such as status")


@declare(
    "edit",
    EditOptions,
    usage="(RESOURCE/NAME | TYPE | -f FILENAME)",
    examples="KUBE_EDITOR=nano mk8s edit deployment/web",
)
async def edit(session: Session, options: EditOptions) -> int:
    """Open the selected objects in one editor, as a List if there are several, and patch those that were changed."""
    check_flags(options)
    items = await builder.select(session, options, options.words, bare_type=True)
    if not items:
        raise CliError("edit cancelled, no objects found")
    originals = [printing.without_managed_fields(item.obj) for item in items]
    shown = (
        originals[0] if len(items) == 1 else {"apiVersion": "v1", "kind": "List", "metadata": {}, "items": originals}
    )
    text = pretty_json(shown) + "\n" if options.output == "json" else printing.dump_yaml(shown)
    return await _edit_until_saved(options, text, partial(_save, session, options, items))


def check_flags(options: EditorFlags) -> None:
    if options.output not in ("", "json", "yaml"):
        raise CliError(
            f'unable to match a printer suitable for the output format "{options.output}", '
            "allowed formats are: json,yaml"
        )
    writer.check(options)


def _identity(obj: Object) -> tuple[object, ...]:
    meta = obj.get("metadata") or {}
    return obj.get("apiVersion"), obj.get("kind"), meta.get("name")


async def _save(session: Session, options: EditOptions, items: list[Info], text: str) -> None:
    """Patch each edited object. Raises CliError with the server's rejections, after the others are saved."""
    edited = []
    for modified in manifests.parse(text.encode(), "the edited file"):
        namespace = (modified.get("metadata") or {}).get("namespace")
        named = [item for item in items if _identity(item.obj) == _identity(modified)]
        named = [item for item in named if namespace in (None, item.namespace)]
        if not named:
            raise CliError("At least one of apiVersion, kind and name was changed")
        edited.append((named[0], modified))
    rejections = []
    for item, modified in edited:
        original = printing.without_managed_fields(item.obj)
        if jsonvalue.equal(modified, original):
            writer.report(options, item.label, "skipped", item.obj)
            continue
        try:
            writer.report(options, item.label, "edited", await _send_edited(session, options, item, original, modified))
        except ApiError as error:
            rejections.append(_rejection(item, error))
    if rejections:
        raise CliError("\n".join(rejections))


def _rejection(item: Info, error: ApiError) -> str:
    return f'{item.resource.plural} "{item.name}" was not valid: {error}'


async def edit_text(options: EditorFlags, item: Info, text: str, send: Callable[[str], Awaitable[Object]]) -> int:
    """Open ``text`` in the user's editor and pass the edited text to ``send``. Return the command's exit code.

    ``send`` writes the change to the server and returns the object to print. If it fails, the editor reopens, until
    ``send`` succeeds or the user cancels.
    """

    async def save(body: str) -> None:
        try:
            writer.report(options, item.label, "edited", await send(body))
        except ApiError as error:
            raise CliError(_rejection(item, error)) from None

    return await _edit_until_saved(options, text, save)


async def _edit_until_saved(options: EditorFlags, text: str, save: Callable[[str], Awaitable[None]]) -> int:
    header = "" if options.output == "json" else _HEADER
    comment = ""
    rejection = ""
    while True:
        with environment_with_context(options) as variables:
            written = launch_editor(
                header + comment + text, windows=options.windows_line_endings, environment=variables
            )
        body = "\n".join(line for line in written.split("\n") if not line.startswith("#"))
        if body.strip() == text.strip():
            if rejection:
                path = save_temporary(body)
                print(f'error: {rejection}\nA copy of your changes has been stored to "{path}"', file=sys.stderr)
                raise CliError("Edit cancelled, no valid changes were saved.")
            print("Edit cancelled, no changes made.", file=sys.stderr)
            return 0
        if not body.strip():
            print("Edit cancelled, saved file was empty.", file=sys.stderr)
            return 0

        text = body
        try:
            await save(body)
            return 0
        except (CliError, ValueError) as error:
            rejection = str(error)
            comment = "".join(f"# {line}\n" for line in rejection.splitlines()) + "#\n"


async def _send_edited(
    session: Session, options: EditOptions, item: Info, original: Object, modified: Object
) -> Object:
    """Patch the object with the difference between ``original`` and ``modified``, and return the result."""
    if options.save_config:
        modified = with_last_applied(modified)

    patch, content_type = patching.two_way(original, recorded(options, modified))
    if options.output_patch:
        print("Patch:", go_json(patch), end="")
    return await writer.send(
        session, options, "PATCH", item, patch, content_type=content_type, subresource=options.subresource
    )
