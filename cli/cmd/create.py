"""``mk8s create -f``. Upstream: ``kubectl/pkg/cmd/create``."""

from minik8s.cli import flags
from minik8s.cli.command import declare
from minik8s.cli.flaggroups import CreateFlags, EditorFlags, RawFlags, RecordFlags, SelectorFlags
from minik8s.cli.printers import printing
from minik8s.cli.resource import builder, manifests, writer
from minik8s.cli.resource.last_applied import saved
from minik8s.cli.resource.recorder import recorded
from minik8s.cli.util.environment import environment_with_context
from minik8s.cli.util.errors import CliError, Failures, UsageError, print_error
from minik8s.cli.util.session import Session
from minik8s.kubeclient.rest import ApiError


class CreateOptions(SelectorFlags, RecordFlags, CreateFlags, EditorFlags, RawFlags):
    edit: bool = flags.boolean("open the objects in an editor first")
    raw: str = flags.string("send the file in a POST request to this API path")


@declare(
    "create",
    CreateOptions,
    usage="-f FILENAME",
    examples="""
    mk8s create -f pod.yaml
    mk8s create deployment web --image=nginx --replicas=3
    mk8s create configmap settings --from-literal=MODE=prod --from-file=app.conf
    """,
)
async def create_from_files(session: Session, options: CreateOptions) -> int:
    """Create each object of ``-f`` or ``-k``. One that is rejected does not stop the others."""
    if options.words:
        raise UsageError(f"Unexpected args: [{' '.join(options.words)}]")
    writer.check(options)
    if options.raw and options.edit:
        raise CliError("--raw and --edit are mutually exclusive")
    if options.raw:
        return await writer.send_raw(session, options, "POST")

    failures = Failures()
    items = await builder.from_files(session, options, failures)
    if not items and not failures.any:
        raise CliError("no objects passed to create")
    if options.edit:
        items = await _edited(session, options, items)

    for item in items:
        try:
            if writer.dry_run(options) == "none":
                await session.mapper.served(item.resource)
            manifest = recorded(options, saved(item.obj, options.save_config))
            created = await writer.send(session, options, "POST", item, manifest)
        except ApiError as error:
            failures.add(error, f'creating "{item.source}"')
            continue
        item.name = created["metadata"].get("name") or ""
        writer.report(options, item.label, "created", created)
    return failures.report()


async def _edited(session: Session, options: CreateOptions, items: list[builder.Info]) -> list[builder.Info]:
    """Open the manifests in the user's editor, and return the edited ones; none if nothing was changed."""
    from minik8s.cli.cmd.edit import check_flags  # noqa: PLC0415
    from minik8s.cli.util.editor import launch_editor  # noqa: PLC0415

    check_flags(options)
    text = "---\n".join(printing.dump_yaml(item.obj) for item in items)
    with environment_with_context(options) as variables:
        written = launch_editor(text, windows=options.windows_line_endings, environment=variables)
    if written == text:
        print_error("Edit cancelled, no changes made.")
        return []
    edited = manifests.parse(written.encode(), "the edited file")
    return [await builder.from_manifest(session, manifest, "the edited file") for manifest in edited]
