"""``mk8s label`` and ``annotate``. Upstream: ``kubectl/pkg/cmd/label`` and ``annotate``."""

import orjson

from minik8s.apimachinery.meta import Object
from minik8s.cli.resource import builder, writer
from minik8s.cli.resource.manifests import what_is_wrong
from minik8s.cli.util.flags import Options
from minik8s.cli.util.session import CliError, Failures, Session, UsageError, require, within
from minik8s.kubeclient.rest import JSON_PATCH, MERGE_PATCH, STRATEGIC_MERGE_PATCH, ApiError


async def scale(session: Session, options: Options) -> int:
    require(options, "replicas")
    if options.replicas < 0:
        raise CliError("The --replicas=COUNT flag is required, and COUNT must be greater than or equal to 0")
    failures, scaled = Failures(), 0
    for item in await builder.select(session, options, options.words, fetch=False):
        try:
            if options.current_replicas >= 0 or options.resource_version:
                found = await item.resource.at(session.client).get(item.name, item.namespace, subresource="scale")
                current = found["spec"].get("replicas", 0)
                version = found["metadata"]["resourceVersion"]
                if options.resource_version not in ("", version):
                    raise CliError(f"Expected resource version to be {options.resource_version}, was {version}")
                if options.current_replicas not in (-1, current):
                    raise CliError(f"Expected replicas to be {options.current_replicas}, was {current}")
            # The patch returns a Scale, but -o must print the object itself.
            change: Object = {"spec": {"replicas": options.replicas}}
            if options.resource_version:
                change["metadata"] = {"resourceVersion": options.resource_version}
            await writer.send(session, options, "PATCH", item, change, content_type=MERGE_PATCH, subresource="scale")
            if options.timeout and writer.dry_run(options) == "none":
                await within(session, options.timeout, _sized, item, options.replicas)
            shown = await item.resource.at(session.client).get(item.name, item.namespace) if options.output else {}
        except TimeoutError:
            raise CliError("timed out waiting for the condition") from None
        except ApiError as error:
            failures.add(error)
            continue
        scaled += 1
        writer.report(options, item.label, "scaled", shown)
    if not scaled:
        raise CliError(f"no objects passed to scale {failures}")
    return failures.told()


async def _sized(session: Session, item: builder.Info, replicas: int) -> None:
    """Poll the scale subresource until its status has this many replicas."""
    client = item.resource.at(session.client)
    while (await client.get(item.name, item.namespace, subresource="scale"))["status"].get("replicas", 0) != replicas:
        await session.client.sleep(0.2)


def assignments(words: list[str]) -> tuple[list[str], dict[str, str], list[str]]:
    """Split arguments into resource names, ``NAME=VALUE`` assignments and ``NAME-`` removals."""
    targets: list[str] = []
    values: dict[str, str] = {}
    removed: list[str] = []
    for word in words:
        name, equals, value = word.partition("=")
        if equals:
            values[name] = value
        elif word.endswith("-") and targets:
            removed.append(word[:-1])
        else:
            targets.append(word)
    return targets, values, removed


async def label(session: Session, options: Options) -> int:
    return await _change_metadata(session, options, "labels")


async def annotate(session: Session, options: Options) -> int:
    return await _change_metadata(session, options, "annotations")


async def _change_metadata(session: Session, options: Options, field: str) -> int:
    targets, values, removed = assignments(options.words)
    one = field[:-1]
    if options.local and not options.filename:
        raise CliError("can only use local files by -f pod.yaml or --filename=pod.json when --local=true is set")
    if not targets and not options.filename and not options.kustomize:
        raise CliError("one or more resources must be specified as <resource> <name> or <resource>/<name>")
    if not (values or removed or options.list):
        raise CliError(f"at least one {one} update is required")
    if set(values) & set(removed):
        raise CliError(f"can not both modify and remove {'an' if one[0] == 'a' else 'a'} {one} in the same command")
    from minik8s.apimachinery.patch import json_merge

    failures = Failures()
    for item in await builder.select(session, options, targets, failures=failures):
        had = item.found["metadata"].get(field)
        if options.list:
            for key, value in sorted((had or {}).items()):
                print(f"{key}={value}")
            continue
        _refuse_to_overwrite(options, one, values, had or {})
        for key in removed:
            if key not in (had or {}):
                print(f'{one} "{key}" not found.')
        wanted = {k: v for k, v in {**(had or {}), **values}.items() if k not in removed}
        change: Object = {k: v for k, v in wanted.items() if (had or {}).get(k) != v}
        change.update({k: None for k in removed if k in (had or {})})
        try:
            changed, body = item.found, {"metadata": {field: change}}
            if change and writer.dry_run(options) == "client":
                changed = json_merge.apply(changed, body)
            elif change:
                if options.resource_version:
                    body["metadata"]["resourceVersion"] = options.resource_version
                changed = await writer.send(session, options, "PATCH", item, body, content_type=MERGE_PATCH)
        except ApiError as error:
            failures.add(error)
            continue
        done = "annotated" if field == "annotations" else _labeled(had, wanted, options.overwrite)
        writer.report(options, item.label, done, changed)
    return failures.told()


def _refuse_to_overwrite(options: Options, one: str, values: dict[str, str], had: dict[str, str]) -> None:
    clashes = [f"'{k}' already has a value ({had[k]})" for k, v in values.items() if k in had and had[k] != v]
    if clashes and not options.overwrite:
        if one == "label":
            raise CliError(f"{clashes[0]}, and --overwrite is false")
        raise CliError(f"--overwrite is false but found the following declared annotation(s): {'; '.join(clashes)}")


def _labeled(had: dict[str, str] | None, wanted: dict[str, str], overwrite: bool) -> str:
    """Return ``labeled``, ``unlabeled`` or ``not labeled``. Like kubectl, it decides by comparing JSON lengths."""
    if had == wanted:
        return "not labeled"
    shorter = had is not None and len(orjson.dumps(wanted)) < len(orjson.dumps(had))
    return "unlabeled" if shorter and not overwrite else "labeled"


async def patch(session: Session, options: Options) -> int:
    types = {"json": JSON_PATCH, "merge": MERGE_PATCH, "strategic": STRATEGIC_MERGE_PATCH}
    if options.patch and options.patch_file:
        raise CliError("cannot specify --patch and --patch-file together")
    if not (options.patch or options.patch_file):
        raise CliError("must specify --patch or --patch-file containing the contents of the patch")
    if options.type not in types:
        raise CliError(f'--type must be one of [{" ".join(types)}], not "{options.type}"')
    body = _patch_body(options)
    if options.type != "json" and not isinstance(body, dict) and writer.dry_run(options) == "client":
        raise CliError(f"a {options.type} patch must be a mapping; a list of operations needs --type=json")
    failures = Failures()
    for item in await builder.select(session, options, options.words, failures=failures):
        how = {"content_type": types[options.type], "subresource": options.subresource or None}
        try:
            if writer.dry_run(options) == "client":
                changed = _patched_here(item, body, options.type)
            else:
                changed = await writer.send(session, options, "PATCH", item, body, **how)
        except ApiError as error:
            failures.add(error)
            continue
        same = {**changed, "metadata": {**changed["metadata"], "managedFields": 0}} == {
            **item.found,
            "metadata": {**item.found["metadata"], "managedFields": 0},
        }
        writer.report(options, item.label, "patched (no change)" if same else "patched", changed)
    return failures.told()


def _patch_body(options: Options) -> object:
    from minik8s.componentbase import reader

    try:
        return reader.load(options.patch, "--patch") if options.patch else reader.load_file(options.patch_file)
    except reader.ReadError as error:
        if isinstance(error.__cause__, OSError):
            raise CliError(f"unable to read patch file: open {options.patch_file}: {error.cause}") from None
        raise CliError(f'unable to parse "{options.patch or options.patch_file}": {what_is_wrong(error)}') from None


def _patched_here(item: builder.Info, body: object, kind: str) -> Object:
    """Apply the patch on the client and return the result, without calling the server."""
    from minik8s.apimachinery.patch import PatchError, json_merge, json_patch, strategic
    from minik8s.apimachinery.schema.definitions import schema_of_kind

    resource = item.resource
    schema = schema_of_kind(resource.group, resource.version, resource.kind)
    try:
        if kind == "json":
            patched = json_patch.apply(item.found, body)
        elif kind == "strategic" and schema is not None:
            patched = strategic.apply(item.found, body, schema)
        else:
            patched = json_merge.apply(item.found, body)
    except PatchError as error:
        raise CliError(str(error)) from None
    if not isinstance(patched, dict) or not isinstance(patched.get("metadata"), dict):
        raise CliError("the patch leaves no object with metadata")
    return patched


_NO_KEY = (
    "name part must consist of alphanumeric characters, '-', '_' or '.', and must start and end with an alphanumeric character "
    "(e.g. 'MyName',  or 'my.name',  or '123-abc', regex used for validation is '([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9]')"
)
_EFFECTS = ("NoSchedule", "PreferNoSchedule", "NoExecute")


def _taints(words: list[str]) -> tuple[list[Object], list[Object]]:
    """Parse ``KEY=VALUE:EFFECT``, ``KEY:EFFECT-`` and ``KEY-`` arguments into the taints to add and to remove."""
    added: list[Object] = []
    removed: list[Object] = []
    for word in words:
        text = word.removesuffix("-")
        rest, _, effect = text.partition(":")
        key, equals, value = rest.partition("=")
        if effect not in _EFFECTS and (effect or not word.endswith("-")):
            why = f"taint effect: {effect}, unsupported taint effect" if effect else f"taint spec: {word}, {_NO_KEY}"
            raise UsageError(f"invalid {why}")
        if word.endswith("-"):
            removed.append({"key": key, "effect": effect})
        else:
            added.append({"key": key, **({"value": value} if equals and value else {}), "effect": effect})
    return added, removed


async def taint(session: Session, options: Options) -> int:
    targets = [word for word in options.words if not ("=" in word or ":" in word or word.endswith("-"))]
    if not targets:
        raise CliError("one or more resources must be specified as <resource> <name>")
    added, removed = _taints(options.words[len(targets) :])
    if not (added or removed):
        raise CliError("at least one taint update is required")
    resource = await session.mapper.resolve(targets[0].partition("/")[0])
    if resource.kind != "Node":
        raise CliError(f"invalid resource type {targets[0]}, only node types are supported")
    failures = Failures()
    for item in await builder.select(session, options, targets, failures=failures):
        old = item.found["spec"].get("taints") or []
        taken = {(t["key"], t["effect"]) for t in added}
        if not options.overwrite and any((t["key"], t["effect"]) in taken for t in old):
            raise CliError(f"node {item.name} already has a taint(s) with same effect(s) and --overwrite is false")
        kept = [t for t in old if (t["key"], t["effect"]) not in taken]
        for gone in removed:
            rest = [t for t in kept if t["key"] != gone["key"] or gone["effect"] not in ("", t["effect"])]
            if len(rest) == len(kept):
                raise CliError(f'taint "{gone["key"]}{":" if gone["effect"] else ""}{gone["effect"]}" not found')
            kept = rest
        wanted = added + kept
        done = (
            "modified"
            if (removed and added) or any((t["key"], t["effect"]) in taken for t in old)
            else "untainted"
            if removed
            else "tainted"
        )
        try:
            change = {"spec": {"taints": wanted or None}}
            changed = await writer.send(session, options, "PATCH", item, change, content_type=MERGE_PATCH)
        except ApiError as error:
            failures.add(error)
            continue
        writer.report(options, item.label, done, changed)
    return failures.told()
