"""The ``apply`` subcommands that view, set and edit the last-applied-configuration annotation."""

import sys
from typing import Any

from minik8s.apimachinery.meta import Object
from minik8s.cli import flags
from minik8s.cli.cmd.edit import check_flags, edit_text
from minik8s.cli.command import declare
from minik8s.cli.flaggroups import (
    AllFlags,
    EditorFlags,
    FieldManagerFlags,
    FileFlags,
    FilenameFlags,
    GlobalOptions,
    OutputFlags,
    RecordFlags,
    SelectorFlags,
    ValidateFlags,
    WriteFlags,
    field_manager_flag,
)
from minik8s.cli.printers import printing
from minik8s.cli.resource import builder, manifests, writer
from minik8s.cli.resource.builder import Info
from minik8s.cli.resource.last_applied import LAST_APPLIED, go_json
from minik8s.cli.resource.recorder import recorded
from minik8s.cli.util.errors import CliError, UsageError
from minik8s.cli.util.session import Session
from minik8s.kubeclient.rest import MERGE_PATCH
from minik8s.util.formats import jsontext


def _annotation(item: Info) -> str:
    return (item.obj["metadata"].get("annotations") or {}).get(LAST_APPLIED) or ""


class ApplyViewLastAppliedOptions(FilenameFlags, SelectorFlags, AllFlags, OutputFlags):
    output: str = flags.string("output format: yaml or json", default="yaml", short="o")


@declare(
    "apply view-last-applied", ApplyViewLastAppliedOptions, usage="(TYPE [NAME | -l label] | TYPE/NAME | -f FILENAME)"
)
async def view(session: Session, options: ApplyViewLastAppliedOptions) -> int:
    if options.output not in ("json", "yaml"):
        raise UsageError(f"Unexpected -o output mode: {options.output}, the flag 'output' must be one of yaml|json")
    builder.refuse_all_with_others(options)
    for item in await builder.select(session, options, options.words, bare_type=True):
        if _annotation(item):
            configuration = jsontext.loads(_annotation(item).encode())
            sys.stdout.write(
                printing.dump_yaml(configuration, fold=True)
                if options.output == "yaml"
                else go_json(configuration, indent=2)
            )
    return 0


class ApplySetLastAppliedOptions(FileFlags, WriteFlags):
    create_annotation: bool = flags.boolean("add the annotation to objects that lack it")


@declare("apply set-last-applied", ApplySetLastAppliedOptions, usage="-f FILENAME")
async def set_(session: Session, options: ApplySetLastAppliedOptions) -> int:
    writer.check(options)
    checked = []
    for item in await builder.from_files(session, options):
        live = await item.resource.at(session.client).get(item.name, item.namespace)
        if LAST_APPLIED not in (live["metadata"].get("annotations") or {}) and not options.create_annotation:
            raise CliError(
                f"no last-applied-configuration annotation found on resource: {item.name}, to create the annotation, "
                "run the command with --create-annotation"
            )
        checked.append((item, live))
    for item, live in checked:
        writer.report(options, item.label, "configured", await _annotate(session, options, item, item.obj, live))
    return 0


async def _annotate(
    session: Session, options: GlobalOptions, item: Info, configuration: Object, live: Object
) -> Object:
    """Set the last-applied-configuration annotation to ``configuration``, and return the updated object."""
    text = go_json(configuration)
    change: Object = {"metadata": {"annotations": {LAST_APPLIED: text}}}
    if writer.dry_run(options) == "client" or text == (live["metadata"].get("annotations") or {}).get(LAST_APPLIED):
        return live
    return await writer.send(session, options, "PATCH", item, change, content_type=MERGE_PATCH)


class ApplyEditLastAppliedOptions(FilenameFlags, ValidateFlags, FieldManagerFlags, RecordFlags, EditorFlags):
    field_manager: str = field_manager_flag("kubectl-client-side-apply")


@declare("apply edit-last-applied", ApplyEditLastAppliedOptions, usage="(RESOURCE/NAME | -f FILENAME)")
async def edit(session: Session, options: ApplyEditLastAppliedOptions) -> int:
    check_flags(options)
    code = 0
    for item in await builder.select(session, options, options.words, bare_type=True):
        if not _annotation(item):
            raise CliError(f"no last-applied-configuration annotation found on resource: {item.name}")

        async def send(body: str, item: Info = item) -> Any:
            [configuration] = manifests.parse(body.encode(), "the edited file")
            configuration = recorded(options, configuration)
            await _annotate(session, options, item, configuration, item.obj)
            return configuration

        before = printing.dump_yaml(jsontext.loads(_annotation(item).encode()))
        code = await edit_text(options, item, before, send) or code
    return code
