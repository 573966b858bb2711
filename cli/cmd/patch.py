"""``mk8s patch``: applies a strategic merge, JSON merge or JSON patch. Upstream: ``kubectl/pkg/cmd/patch``."""

from minik8s.cli import flags
from minik8s.cli.command import declare
from minik8s.cli.flaggroups import (
    FieldManagerFlags,
    FilenameFlags,
    LocalFlags,
    RecordFlags,
    SubresourceFlags,
    WriteFlags,
    field_manager_flag,
)
from minik8s.cli.printers import printing
from minik8s.cli.resource import builder, manifests, patching, recorder, writer
from minik8s.cli.resource.manifests import format_yaml_error
from minik8s.cli.util.errors import CliError, Failures
from minik8s.cli.util.session import Session
from minik8s.kubeclient.rest import JSON_PATCH, ApiError
from minik8s.util.formats import jsonvalue, reader


class PatchOptions(FilenameFlags, SubresourceFlags, LocalFlags, FieldManagerFlags, RecordFlags, WriteFlags):
    field_manager: str = field_manager_flag("kubectl-patch")
    patch: str = flags.string("the patch, in JSON or YAML", short="p")
    patch_file: str = flags.string("read the patch from this file")
    subresource: str = flags.string("patch this subresource, such as status or scale")
    type: str = flags.string("patch format: strategic, merge or json", default="strategic")


@declare(
    "patch",
    PatchOptions,
    usage="(-f FILENAME | TYPE NAME) [-p PATCH|--patch-file FILE]",
    examples="""
    mk8s patch deployment web -p '{"spec":{"replicas":2}}'
    mk8s patch pod web-0 --type=json -p '[{"op":"remove","path":"/metadata/labels/x"}]'
    """,
)
async def patch(session: Session, options: PatchOptions) -> int:
    """Apply the patch to each selected object, and report whether it changed anything."""
    if options.local and options.words:
        raise CliError("cannot specify --local and server resources")
    writer.check(options)
    if options.patch and options.patch_file:
        raise CliError("cannot specify --patch and --patch-file together")
    if not (options.patch or options.patch_file):
        raise CliError("must specify --patch or --patch-file containing the contents of the patch")
    content_type = patching.TYPES.get(options.type.lower())
    if content_type is None:
        raise CliError(f'--type must be one of [{" ".join(patching.TYPES)}], not "{options.type}"')
    body = _patch_body(options)
    if content_type != JSON_PATCH and not isinstance(body, dict) and writer.dry_run(options) == "client":
        raise CliError(f"a {options.type} patch must be a mapping; a list of operations needs --type=json")

    failures = Failures()
    # As in kubectl, the object of a file is not fetched: a client-side dry run patches the file's own content.
    fetch = not manifests.given(options)
    items = await builder.select(session, options, options.words, fetch=fetch, failures=failures)
    if not items and not failures.any:
        raise CliError("no objects passed to patch")

    for item in items:
        try:
            if writer.dry_run(options) == "client":
                changed = patching.apply(item.obj, body, content_type)
            else:
                changed = await writer.send(
                    session, options, "PATCH", item, body, content_type=content_type, subresource=options.subresource
                )
        except ApiError as error:
            gvk = f"{item.resource.group}/{item.resource.version}, Kind={item.resource.kind}"
            unsupported = CliError(f"{content_type} is not supported by {gvk}: {error.message}")
            failures.add(unsupported if error.code == 415 else error)
            continue
        is_unchanged = jsonvalue.equal(
            printing.without_managed_fields(changed), printing.without_managed_fields(item.obj)
        )
        outcome = "patched (no change)" if is_unchanged else "patched"
        changed = await recorder.record(session, options, item, changed)
        if printing.output_format(options):
            writer.report(options, item.label, outcome, changed)
        else:  # kubectl does not mark a dry run here
            print(item.label, outcome, flush=True)
    return failures.report()


def _patch_body(options: PatchOptions) -> object:
    try:
        return reader.load(options.patch, "--patch") if options.patch else reader.load_file(options.patch_file)
    except reader.ReadError as error:
        if isinstance(error.__cause__, OSError):
            raise CliError(f"unable to read patch file: open {options.patch_file}: {error.cause}") from None
        raise CliError(f'unable to parse "{options.patch or options.patch_file}": {format_yaml_error(error)}') from None
