"""``mk8s set``: updates images, environment, resources, service accounts, selectors and subjects. Upstream:
``kubectl/pkg/cmd/set``.
"""

import base64
import contextlib
import copy
import re
import sys
from collections.abc import Callable
from fnmatch import fnmatchcase
from typing import Any

from minik8s.apimachinery import quantity
from minik8s.apimachinery.meta import Object
from minik8s.cli import flags
from minik8s.cli.cmd.label import assignments
from minik8s.cli.command import declare
from minik8s.cli.flaggroups import (
    AllFlags,
    FieldManagerFlags,
    FilenameFlags,
    LocalFlags,
    RecordFlags,
    ResourceVersionFlags,
    SelectorFlags,
    SubjectFlags,
    WriteFlags,
    field_manager_flag,
)
from minik8s.cli.generators import labels_of
from minik8s.cli.generators.access import subjects
from minik8s.cli.resource import builder, manifests, patching, writer
from minik8s.cli.resource.builder import Info
from minik8s.cli.resource.recorder import recorded
from minik8s.cli.util.errors import CliError, Failures
from minik8s.cli.util.session import Session
from minik8s.kubeclient.rest import ApiError
from minik8s.util.formats import reader
from minik8s.util.formats.reader.source import check_line_ends

_VARIABLE = re.compile(r"[-._a-zA-Z][-._a-zA-Z0-9]*")
_SOURCES = {"ConfigMap": "configMapKeyRef", "Secret": "secretKeyRef"}

_QUANTITY = re.compile(r"([+-]?[0-9.]+)([eEinumkKMGTP]*[-+]?[0-9]*)")


class SetFlags(FilenameFlags, SelectorFlags, AllFlags, WriteFlags, LocalFlags, FieldManagerFlags):
    field_manager: str = field_manager_flag("kubectl-set")


async def _select(
    session: Session, options: WriteFlags, targets: list[str], failures: Failures | None = None
) -> list[Info]:
    items = await builder.select(session, options, targets, failures=failures)
    builder.Selection.of(options).refuse_all_with_selector()
    writer.check(options)
    return items


async def _update(
    session: Session,
    options: WriteFlags,
    targets: list[str],
    outcome: str,
    change: Callable[[Info, Object], None],
    failures: Failures | None = None,
    error_prefix: str = "failed to patch:",
) -> int:
    """Call ``change`` on a copy of each object that ``targets`` selects, and send the difference as a patch.

    ``outcome`` is printed after each patched object, such as ``image updated``. Unchanged objects are not
    reported. ``change`` may add errors to ``failures`` that do not prevent the patch. Return the command's exit code.
    """
    failures = failures or Failures()
    for item in await _select(session, options, targets):
        modified = copy.deepcopy(item.obj)
        try:
            change(item, modified)
        except CliError as error:
            failures.add(CliError(f"error: {error}", bare=True))
            continue

        modified = recorded(options, modified)
        patch, media_type = patching.two_way(item.obj, modified)
        if not patch:
            continue
        try:
            changed = modified
            if writer.dry_run(options) != "client":
                changed = await writer.send(session, options, "PATCH", item, patch, content_type=media_type)
        except ApiError as error:
            failures.add(CliError(f"{error_prefix} {error.message}"))
            continue
        writer.report(options, item.label, outcome, changed)
    return failures.report()


def pod_spec(item: Info, obj: Object) -> Object:
    """Return the pod spec of a pod, workload or CronJob. Raises CliError if the object has none."""
    for path in (("spec", "template", "spec"), ("spec", "jobTemplate", "spec", "template", "spec"), ("spec",)):
        spec: Any = obj
        for key in path:
            spec = spec.get(key) if isinstance(spec, dict) else None
        if isinstance(spec, dict) and "containers" in spec:
            return spec
    version = item.resource.version
    kind = item.resource.kind
    raise CliError(
        f"{item.resource.plural}/{item.name} the object is not a pod or does not have a pod template: *{version}.{kind}"
    )


def _matching(spec: Object, patterns: str) -> list[Object]:
    """Return the containers and init containers whose names match one of the comma-separated glob patterns."""
    containers = [*spec["containers"], *(spec.get("initContainers") or [])]
    return [
        container
        for container in containers
        if any(fnmatchcase(container["name"], pattern) for pattern in patterns.split(","))
    ]


def _containers(item: Info, spec: Object, patterns: str) -> list[Object]:
    """Like :func:`_matching`, but warn if there is no such container."""
    containers = _matching(spec, patterns)
    if not containers:
        print(
            f'Warning: {item.resource.kind}/{item.name} does not have any containers matching "{patterns}"',
            file=sys.stderr,
        )
    return containers


class SetImageOptions(SetFlags, RecordFlags):
    """The command has no flags of its own."""


@declare(
    "set image",
    SetImageOptions,
    usage="TYPE/NAME CONTAINER_NAME_1=CONTAINER_IMAGE_1 ... CONTAINER_NAME_N=CONTAINER_IMAGE_N",
    examples="mk8s set image deployment/web web=nginx:1.27",
)
async def set_image(session: Session, options: SetImageOptions) -> int:
    """Set container images from ``NAME=IMAGE`` arguments, in which ``*`` stands for every container."""
    targets, images, removed = assignments(options.words, "image")
    if removed:
        raise CliError(f"invalid image format: {removed[0]}-")
    if "*" in images and len(images) > 1:
        raise CliError(
            "all containers are already specified by *, but saw more than one container_name=container_image pairs"
        )
    if not images and (targets or options.filename):
        # As in kubectl, a missing object is reported before missing arguments.
        await builder.select(session, options, targets)
        raise CliError("at least one image update is required")
    failures = Failures()

    def change(item: Info, obj: Object) -> None:
        spec = pod_spec(item, obj)
        containers = [*spec["containers"], *(spec.get("initContainers") or [])]
        for name, image in images.items():
            named = [c for c in containers if name in ("*", c["name"])]
            if not named:
                failures.add(CliError(f'error: unable to find container named "{name}"', bare=True))
            for container in named:
                container["image"] = image

    error_prefix = "failed to patch image update to pod template:"
    return await _update(session, options, targets, "image updated", change, failures, error_prefix)


class SetEnvOptions(SetFlags):
    containers: str = flags.string("change only these containers (wildcards allowed)", default="*", short="c")
    env: list[str] = flags.string_array("environment variable as KEY=VALUE; may be repeated", short="e")
    from_: str = flags.string("import the keys of this configmap/NAME or secret/NAME")
    keys: list[str] = flags.string_slice("with --from: import only these keys")
    list: bool = flags.boolean("print the environment instead of changing it")
    overwrite: bool = flags.boolean("allow existing values to be replaced", default=True)
    prefix: str = flags.string("prefix for the variable names that --from imports")
    resolve: bool = flags.boolean("with --list: look up values from ConfigMaps and Secrets")


@declare(
    "set env",
    SetEnvOptions,
    usage="TYPE/NAME KEY_1=VAL_1 ... KEY_N=VAL_N",
    examples="""
    mk8s set env deployment/web MODE=prod DEBUG-
    mk8s set env deployment/web --from=configmap/settings --prefix=APP_
    """,
)
async def set_env(session: Session, options: SetEnvOptions) -> int:
    """Set, remove or list the environment variables of the selected containers."""
    if "-" in options.words:  # the same as --env=-
        options.words.remove("-")
        options.env.append("-")
    targets, _, _ = assignments(options.words, "environment")
    if options.list and options.output:
        raise CliError("--list and --output may not be specified together")
    if options.keys and not options.from_:
        raise CliError("when specifying --keys, a configmap or secret must be provided with --from")
    if "-" in options.env and "-" in options.filename:
        raise CliError("standard input cannot be used for multiple arguments")
    words = [line for text in options.env for line in _env_lines(text)] + options.words
    _, _, removed = assignments(words)
    entries = _literal_entries(words, options.prefix) + await _from_source(session, options)
    for entry in entries:
        _check_variable_name(entry["name"])

    def change(item: Info, obj: Object) -> None:
        for container in _containers(item, pod_spec(item, obj), options.containers):
            env = {variable["name"]: variable for variable in container.get("env") or []}
            if not options.overwrite:
                _refuse_to_overwrite(item, env, entries)
            changed = {entry["name"]: entry for entry in entries}
            # A name may be there twice, and a variable between the two may refer to the first.
            variables = [changed.get(variable["name"], variable) for variable in container.get("env") or []]
            variables += [entry for name, entry in changed.items() if name not in env]
            variables = [variable for variable in variables if variable["name"] not in removed]
            if variables or "env" in container:
                container["env"] = variables

    if options.list:
        for item in await _select(session, options, targets):
            with contextlib.suppress(CliError):  # as in kubectl, objects without a pod template are passed over
                change(item, item.obj)
                await _list_env(session, options, item)
        return 0
    error_prefix = "failed to patch env update to pod template:"
    return await _update(session, options, targets, "env updated", change, error_prefix=error_prefix)


def _literal_entries(words: list[str], prefix: str) -> list[Object]:
    """Return an ``env`` entry for each ``NAME=VALUE`` word. As in kubectl, the first of two with one name counts."""
    values: dict[str, str] = {}
    for word in words:
        name, equals, value = word.partition("=")
        if equals:
            values.setdefault(name, value)
    return [{"name": prefix + name, "value": value} for name, value in values.items()]


def _check_variable_name(name: str) -> None:
    if not _VARIABLE.fullmatch(name):
        raise CliError(
            f'"{name}" is not a valid key name: a valid environment variable name must consist of alphabetic '
            "characters, digits, '_', '-', or '.', and must not start with a digit (e.g. 'my.env-name',  or "
            f"'MY_ENV.NAME',  or 'MyEnvName1', regex used for validation is '{_VARIABLE.pattern}')"
        )


def _refuse_to_overwrite(item: Info, env: dict[str, Object], entries: list[Object]) -> None:
    for entry in entries:
        existing = env.get(entry["name"], entry)
        if existing != entry:
            raise CliError(
                f"{item.resource.plural}/{item.name} '{entry['name']}' already has a value "
                f"({existing.get('value', '')}), and --overwrite is false"
            )


def _env_lines(text: str) -> list[str]:
    """Return the assignments of one ``--env``. ``-`` reads them from standard input, without comments."""
    if text != "-":
        return [text]
    content = reader.decode(reader.read_stream(sys.stdin.buffer, "STDIN"), "STDIN")
    check_line_ends(content, "STDIN")
    assignments = []
    for number, line in enumerate(content.split("\n"), 1):
        assignment, mark, _ = line.removesuffix("\r").partition("#")
        if not assignment.strip():
            continue
        if "=" not in assignment:
            raise CliError(f"STDIN: line {number}: expected NAME=VALUE")
        if mark and not assignment[-1].isspace():
            raise CliError(f"STDIN: line {number}: the value would be cut at #; give this variable as an argument")
        assignments.append(assignment)
    return assignments


async def _list_env(session: Session, options: SetEnvOptions, item: Info) -> None:
    """Print each container's variables. A reference is printed as a comment, unless ``--resolve`` reads it."""
    for container in _matching(pod_spec(item, item.obj), options.containers):
        print(f"# {item.resource.kind} {item.name}, container {container['name']}")
        for variable in container.get("env") or []:
            [(kind, source)] = (variable.get("valueFrom") or {"": {}}).items()
            if options.resolve and kind in _SOURCES.values():
                print(f"{variable['name']}={await _resolved(session, kind, source)}")
            elif kind in _SOURCES.values():
                source_kind = "configmap" if kind == "configMapKeyRef" else "secret"
                print(f"# {variable['name']} from {source_kind} {source['name']}, key {source['key']}")
            elif kind:
                field = source.get("fieldPath") or source.get("resource")
                print(f"# {variable['name']} from {kind.removesuffix('Ref')} {field}")
            else:
                print(f"{variable['name']}={variable.get('value', '')}")


async def _resolved(session: Session, kind: str, source: Object) -> str:
    plural = "configmaps" if kind == "configMapKeyRef" else "secrets"
    obj = await session.client.resource("v1", plural).get(source["name"], session.namespace)
    value = (obj.get("data") or {}).get(source["key"], "")
    return value if plural == "configmaps" else base64.b64decode(value).decode(errors="replace")


async def _from_source(session: Session, options: SetEnvOptions) -> list[Object]:
    """Return ``env`` entries that refer to the keys of the ConfigMap or Secret in ``--from``."""
    if not options.from_:
        return []
    kind, _, name = options.from_.partition("/")
    resource = await session.mapper.resolve(kind)
    if resource.kind not in _SOURCES or not name:
        raise CliError(f"unsupported resource specified in --from: {options.from_}")
    source = await resource.at(session.client).get(name, session.namespace)
    entries = []
    for key in sorted(source.get("data") or {}):
        if options.keys and key not in options.keys:
            continue
        variable = re.sub(r"[^A-Za-z0-9_]", "_", key).upper()
        if variable != key:
            print(f"Warning: key {key} transferred to {variable}", file=sys.stderr)
        entries.append(
            {"name": options.prefix + variable, "valueFrom": {_SOURCES[resource.kind]: {"name": name, "key": key}}}
        )
    return entries


def quantities(text: str) -> dict[str, str]:
    """Parse a resource list such as ``cpu=100m,memory=1Gi``."""
    amounts = {}
    for part in filter(None, text.split(",")):
        name, equals, value = part.partition("=")
        if not equals:
            raise CliError(f"Invalid argument syntax {part}, expected <resource>=<value>")
        if not _QUANTITY.fullmatch(value):
            raise CliError(f"quantities must match the regular expression '^{_QUANTITY.pattern}$'")
        amounts[name] = value
    return amounts


def _canonical(text: str) -> dict[str, str]:
    """Parse a resource list into the form in which the server stores it, so that an equal amount is no change."""
    try:
        return {name: quantity.canonical(value) for name, value in quantities(text).items()}
    except ValueError as error:
        raise CliError(str(error)) from None


class SetResourcesOptions(SetFlags, RecordFlags):
    containers: str = flags.string("change only these containers (wildcards allowed)", default="*", short="c")
    limits: str = flags.string("resource limits, such as cpu=200m,memory=512Mi")
    requests: str = flags.string("resource requests, such as cpu=100m,memory=256Mi")


@declare(
    "set resources",
    SetResourcesOptions,
    usage="(-f FILENAME | TYPE NAME) ([--limits=LIMITS & --requests=REQUESTS]",
    examples="mk8s set resources deployment/web --limits=cpu=200m,memory=512Mi",
)
async def set_resources(session: Session, options: SetResourcesOptions) -> int:
    """Merge ``--limits`` and ``--requests`` into the selected containers' resources."""
    wanted = {"limits": _canonical(options.limits), "requests": _canonical(options.requests)}
    if not (options.limits or options.requests):
        await builder.select(session, options, options.words)
        raise CliError("you must specify an update to requests or limits (in the form of --requests/--limits)")

    def change(item: Info, obj: Object) -> None:
        containers = _matching(pod_spec(item, obj), options.containers)
        if not containers:
            raise CliError(f"unable to find container named {options.containers}")
        for container in containers:
            resources = container.setdefault("resources", {})
            for field, values in wanted.items():
                if values:
                    resources[field] = {**(resources.get(field) or {}), **values}

    outcome = "resource requirements updated"
    error_prefix = "failed to patch resources update to pod template"
    return await _update(session, options, options.words, outcome, change, error_prefix=error_prefix)


class SetServiceAccountOptions(SetFlags, RecordFlags):
    """The command has no flags of its own."""


@declare("set serviceaccount", SetServiceAccountOptions, usage="(-f FILENAME | TYPE NAME) SERVICE_ACCOUNT")
async def set_service_account(session: Session, options: SetServiceAccountOptions) -> int:
    *targets, account = options.words or [""]
    if not account or (not targets and not manifests.given(options)):
        raise CliError(builder.NO_RESOURCES_ERROR)

    def change(item: Info, obj: Object) -> None:
        pod_spec(item, obj)["serviceAccountName"] = account

    return await _update(
        session, options, targets, "serviceaccount updated", change, error_prefix="failed to patch ServiceAccountName"
    )


class SetSelectorOptions(SetFlags, RecordFlags, ResourceVersionFlags):
    recursive: bool = flags.boolean("include the subdirectories of -f directories", default=True, short="R")


@declare("set selector", SetSelectorOptions, usage="(-f FILENAME | TYPE NAME) EXPRESSIONS")
async def set_selector(session: Session, options: SetSelectorOptions) -> int:
    """Replace the selector of Services. Unlike the other subcommands, this also writes one that does not change."""
    if not options.words:
        raise CliError("one selector is required")
    *targets, text = options.words
    selector = labels_of(text)
    failures = Failures()
    for item in await _select(session, options, targets, failures):
        if (item.resource.group, item.resource.kind) != ("", "Service"):
            failures.add(CliError("setting a selector is only supported for Services"))
            continue
        modified = recorded(options, {**item.obj, "spec": {**item.obj.get("spec", {}), "selector": selector}})
        patch, media_type = patching.two_way(item.obj, modified)
        if options.resource_version:
            patch.setdefault("metadata", {})["resourceVersion"] = options.resource_version
            modified["metadata"]["resourceVersion"] = options.resource_version
        try:
            if writer.dry_run(options) != "client":
                modified = await writer.send(session, options, "PATCH", item, patch, content_type=media_type)
        except ApiError as error:
            failures.add(error)
            continue
        writer.report(options, item.label, "selector updated", modified)
    return failures.report()


class SetSubjectOptions(SetFlags, SubjectFlags):
    """The command has no flags of its own."""


@declare(
    "set subject",
    SetSubjectOptions,
    usage="(-f FILENAME | TYPE NAME) [--user=username] [--group=groupname] "
    "[--serviceaccount=namespace:serviceaccountname]",
)
async def set_subject(session: Session, options: SetSubjectOptions) -> int:
    """Add users, groups and service accounts to role bindings."""
    for names in (options.users, options.group, options.serviceaccount):
        names[:] = sorted(set(names))
    wanted = subjects(options)
    if not wanted:
        raise CliError("you must specify at least one value of user, group or serviceaccount")

    def change(item: Info, obj: Object) -> None:
        if item.resource.kind not in ("RoleBinding", "ClusterRoleBinding"):
            raise CliError(
                f"{item.resource.plural}/{item.name} setting subjects is only supported for "
                "RoleBinding/ClusterRoleBinding"
            )
        existing = obj.get("subjects") or []
        obj["subjects"] = existing + [subject for subject in wanted if subject not in existing]

    return await _update(
        session,
        options,
        options.words,
        "subjects updated",
        change,
        error_prefix="failed to patch subjects to rolebinding:",
    )
