"""``mk8s label`` and ``annotate``. Upstream: ``kubectl/pkg/cmd/label`` and ``annotate``."""

from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.names import label_value
from minik8s.apimachinery.patch import json_merge
from minik8s.cli import flags
from minik8s.cli.command import declare
from minik8s.cli.flaggroups import (
    AllFlags,
    AllNamespacesFlags,
    FieldManagerFlags,
    FieldSelectorFlags,
    FilenameFlags,
    LocalFlags,
    RecordFlags,
    ResourceVersionFlags,
    SelectorFlags,
    WriteFlags,
    field_manager_flag,
)
from minik8s.cli.resource import builder, manifests, writer
from minik8s.cli.resource.recorder import CHANGE_CAUSE, recorded
from minik8s.cli.util.errors import CliError, Failures
from minik8s.cli.util.session import Session
from minik8s.kubeclient.rest import MERGE_PATCH, ApiError


class MetadataFlags(
    FilenameFlags,
    SelectorFlags,
    FieldSelectorFlags,
    AllNamespacesFlags,
    AllFlags,
    WriteFlags,
    LocalFlags,
    FieldManagerFlags,
    RecordFlags,
    ResourceVersionFlags,
):
    """The flags that ``label`` and ``annotate`` share."""

    list: bool = flags.boolean("print the current values instead of changing them")
    overwrite: bool = flags.boolean("allow existing values to be replaced")


def assignments(words: list[str], noun: str = "") -> tuple[list[str], dict[str, str], list[str]]:
    """Split arguments into resource names, ``NAME=VALUE`` assignments and ``NAME-`` removals.

    If ``noun`` says what is assigned, a resource name after a change raises CliError.
    """
    targets: list[str] = []
    values: dict[str, str] = {}
    removed: list[str] = []
    for word in words:
        name, equals, value = word.partition("=")
        if equals:
            values[name] = value
        elif word.endswith("-") and word != "-":
            removed.append(word[:-1])
        elif noun and (values or removed):
            raise CliError(f"all resources must be specified before {noun} changes: {word}")
        else:
            targets.append(word)
    return targets, values, removed


class LabelOptions(MetadataFlags):
    field_manager: str = field_manager_flag("kubectl-label")


@declare(
    "label",
    LabelOptions,
    usage="[--overwrite] (-f FILENAME | TYPE NAME) KEY_1=VAL_1 ... KEY_N=VAL_N",
    examples="""
    mk8s label pods web-0 tier=front
    mk8s label --overwrite pods -l app=web tier=back
    mk8s label node node-1 tier-
    """,
)
async def label(session: Session, options: LabelOptions) -> int:
    return await _change_metadata(session, options, "labels")


class AnnotateOptions(MetadataFlags):
    field_manager: str = field_manager_flag("kubectl-annotate")


@declare(
    "annotate",
    AnnotateOptions,
    usage="[--overwrite] (-f FILENAME | TYPE NAME) KEY_1=VAL_1 ... KEY_N=VAL_N",
    examples="""
    mk8s annotate pods web-0 tier=front
    mk8s annotate --overwrite pods -l app=web tier=back
    mk8s annotate node node-1 tier-
    """,
)
async def annotate(session: Session, options: AnnotateOptions) -> int:
    return await _change_metadata(session, options, "annotations")


async def _change_metadata(session: Session, options: MetadataFlags, field: str) -> int:
    """Check the arguments, and change the ``labels`` or ``annotations`` of each selected object."""
    noun = field.removesuffix("s")
    targets, values, removed = assignments(options.words, noun)
    _check_flags(options, targets, field)
    if not (values or removed or options.list):
        raise CliError(f"at least one {noun} update is required")
    if set(values) & set(removed):
        article = "a" if field == "labels" else "an"
        raise CliError(f"can not both modify and remove {article} {noun} in the same command")
    if field == "labels":
        for key, value in values.items():
            if problems := label_value(value):
                raise CliError(f'invalid label value: "{key}={value}": {";".join(problems)}')

    failures = Failures()
    items = await builder.select(session, options, targets, failures=failures)
    is_single = builder.is_single(options, targets)
    if options.resource_version and not is_single:
        raise CliError("--resource-version may only be used with a single resource")
    for item in items:
        before = item.obj["metadata"].get(field) or {}
        wanted = {key: value for key, value in (before | values).items() if key not in removed}
        if field == "labels" and not options.list and writer.dry_run(options) != "client":
            for key in removed:
                if key not in before:
                    print(f'label "{key}" not found.')
        try:
            _refuse_to_overwrite(options, noun, values, before)
            if options.list:
                _list(item, field, wanted, is_single)
            else:
                await _change_object(session, options, item, field, wanted)
        except (ApiError, CliError) as error:
            failures.add(error)
    return failures.report()


def _check_flags(options: MetadataFlags, targets: list[str], field: str) -> None:
    if options.list and options.output and field == "labels":
        raise CliError("--list and --output may not be specified together")
    builder.Selection.of(options).refuse_all_with_selector()
    writer.check(options)
    if options.local and (targets or not manifests.given(options)):
        file = "pod" if field == "labels" else "rsrc"
        raise CliError(f"can only use local files by -f {file}.yaml or --filename={file}.json when --local=true is set")
    if not (targets or manifests.given(options)):
        raise CliError("one or more resources must be specified as <resource> <name> or <resource>/<name>")


def _list(item: builder.Info, field: str, values: dict[str, str], is_single: bool) -> None:
    indent = "" if is_single else " "
    if not is_single:
        print(f"Listing {field} for {item.resource.kind}.{item.resource.group}/{item.name}:")
    for key, value in sorted(values.items()):
        print(f"{indent}{key}={value}")


async def _change_object(
    session: Session, options: MetadataFlags, item: builder.Info, field: str, wanted: dict[str, str]
) -> None:
    """Give one object these labels or annotations, as ``field`` says, and print the result."""
    before = item.obj["metadata"].get(field) or {}
    change = json_merge.diff(before, wanted)
    patch: Object = {"metadata": {field: change}}
    if options.resource_version:
        patch["metadata"]["resourceVersion"] = options.resource_version
    changed = item.obj
    if writer.dry_run(options) == "client":
        changed = json_merge.apply(changed, patch)
    elif change or field == "annotations":
        changed = await writer.send(session, options, "PATCH", item, recorded(options, patch), content_type=MERGE_PATCH)
    writer.report(options, item.label, "annotated" if field == "annotations" else _labeled(before, wanted), changed)


def _refuse_to_overwrite(options: MetadataFlags, noun: str, values: dict[str, str], existing: dict[str, str]) -> None:
    clashes = [
        f"'{key}' already has a value ({existing[key]})"
        for key, value in values.items()
        if existing.get(key, value) != value and (noun, key) != ("annotation", CHANGE_CAUSE)
    ]
    if clashes and not options.overwrite:
        if noun == "label":
            raise CliError(f"{clashes[0]}, and --overwrite is false")
        raise CliError(f"--overwrite is false but found the following declared annotation(s): {'; '.join(clashes)}")


def _labeled(before: dict[str, str], after: dict[str, str]) -> str:
    """Return the word that reports this change of labels."""
    removed = before.keys() - after.keys()
    if after.items() - before.items():
        return "modified" if removed else "labeled"
    return "unlabeled" if removed else "not labeled"
