"""``mk8s label`` and ``annotate``. Upstream: ``kubectl/pkg/cmd/label`` and ``annotate``."""

from __future__ import annotations

from typing import TYPE_CHECKING

import orjson

from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.names import label_value
from minik8s.apimachinery.patch import json_merge
from minik8s.cli.resource import builder, writer
from minik8s.cli.util.errors import CliError, Failures
from minik8s.cli.util.session import Session
from minik8s.kubeclient.rest import MERGE_PATCH, ApiError

if TYPE_CHECKING:
    from minik8s.cli.options.commands import AnnotateOptions, LabelOptions
    from minik8s.cli.options.shared import MetadataFlags


def assignments(words: list[str]) -> tuple[list[str], dict[str, str], list[str]]:
    """Split arguments into resource names, ``NAME=VALUE`` assignments and ``NAME-`` removals."""
    targets: list[str] = []
    values: dict[str, str] = {}
    removed: list[str] = []
    for word in words:
        name, equals, value = word.partition("=")
        if equals:
            values[name] = value
        elif word.endswith("-") and word != "-":
            removed.append(word[:-1])
        else:
            targets.append(word)
    return targets, values, removed


async def label(session: Session, options: LabelOptions) -> int:
    return await _change_metadata(session, options, "labels")


async def annotate(session: Session, options: AnnotateOptions) -> int:
    return await _change_metadata(session, options, "annotations")


async def _change_metadata(session: Session, options: MetadataFlags, field: str) -> int:
    """Check the arguments, and change the ``labels`` or ``annotations`` of each selected object."""
    targets, values, removed = assignments(options.words)
    noun = field.removesuffix("s")
    if options.local and not options.filename:
        raise CliError("can only use local files by -f pod.yaml or --filename=pod.json when --local=true is set")
    if not targets and not options.filename and not options.kustomize:
        raise CliError("one or more resources must be specified as <resource> <name> or <resource>/<name>")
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
    for item in await builder.select(session, options, targets, failures=failures):
        try:
            await _change_object(session, options, item, field, values, removed)
        except (ApiError, CliError) as error:
            failures.add(error)
    return failures.report()


async def _change_object(
    session: Session, options: MetadataFlags, item: builder.Info, field: str, values: dict[str, str], removed: list[str]
) -> None:
    """Set and remove labels or annotations of one object, as ``field`` says, and print the result."""
    existing = item.obj["metadata"].get(field)
    before = existing or {}
    wanted = {k: v for k, v in {**before, **values}.items() if k not in removed}
    offline = options.list or writer.dry_run(options) == "client"
    for key in removed:
        if key not in before and field == "labels" and not offline:
            print(f'label "{key}" not found.')
    _refuse_to_overwrite(options, field[:-1], values, before)
    if options.list:
        for key, value in sorted(wanted.items()):
            print(f"{key}={value}")
        return

    change: Object = {k: v for k, v in wanted.items() if before.get(k) != v}
    change.update({k: None for k in removed if k in before})
    changed = item.obj
    body: Object = {"metadata": {field: change}}
    if offline:
        changed = json_merge.apply(changed, body)
    elif change:
        if options.resource_version:
            body["metadata"]["resourceVersion"] = options.resource_version
        changed = await writer.send(session, options, "PATCH", item, body, content_type=MERGE_PATCH)
    outcome = "annotated" if field == "annotations" else _labeled(existing, wanted, options.overwrite)
    writer.report(options, item.label, outcome, changed)


def _refuse_to_overwrite(options: MetadataFlags, noun: str, values: dict[str, str], existing: dict[str, str]) -> None:
    clashes = [
        f"'{k}' already has a value ({existing[k]})" for k, v in values.items() if k in existing and existing[k] != v
    ]
    if clashes and not options.overwrite:
        if noun == "label":
            raise CliError(f"{clashes[0]}, and --overwrite is false")
        raise CliError(f"--overwrite is false but found the following declared annotation(s): {'; '.join(clashes)}")


def _labeled(existing: dict[str, str] | None, wanted: dict[str, str], overwrite: bool) -> str:
    """Return the result word to print when an object's labels change from ``existing`` to ``wanted``.

    It is ``not labeled`` if they are equal. As in kubectl, it is ``unlabeled`` if their JSON got shorter and
    ``overwrite`` is false. Otherwise it is ``labeled``.
    """
    if existing == wanted:
        return "not labeled"
    shorter = existing is not None and len(orjson.dumps(wanted)) < len(orjson.dumps(existing))
    return "unlabeled" if shorter and not overwrite else "labeled"
