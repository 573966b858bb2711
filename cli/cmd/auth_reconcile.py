"""``mk8s auth reconcile``: adds missing rules and subjects to RBAC objects. Upstream:
``component-helpers/auth/rbac/reconciliation``.
"""

import sys
from itertools import product

from minik8s.apimachinery.meta import Object
from minik8s.cli import flags
from minik8s.cli.command import declare
from minik8s.cli.flaggroups import FilenameFlags, WriteFlags
from minik8s.cli.resource import builder, writer
from minik8s.cli.resource.builder import Info
from minik8s.cli.util.errors import CliError, Failures
from minik8s.cli.util.session import Session
from minik8s.kubeclient.rest import ApiError

_GROUP = "rbac.authorization.k8s.io"
_AUTOUPDATE = "rbac.authorization.kubernetes.io/autoupdate"
#: JSON field -> the name of Go's struct field, which kubectl prints.
_RULE_FIELDS = {
    "verbs": "Verbs", "apiGroups": "APIGroups", "resources": "Resources", "resourceNames": "ResourceNames",
    "nonResourceURLs": "NonResourceURLs",
}  # fmt: skip
_SUBJECT_FIELDS = {"kind": "Kind", "apiGroup": "APIGroup", "name": "Name", "namespace": "Namespace"}


class AuthReconcileOptions(FilenameFlags, WriteFlags):
    remove_extra_permissions: bool = flags.boolean("also remove rules that are not in the files")
    remove_extra_subjects: bool = flags.boolean("also remove subjects that are not in the files")


@declare("auth reconcile", AuthReconcileOptions, usage="-f FILENAME", examples="mk8s auth reconcile -f rbac.yaml")
async def reconcile(session: Session, options: AuthReconcileOptions) -> int:
    if options.words:
        raise CliError("no arguments are allowed")
    if writer.dry_run(options) == "server":
        raise CliError("--dry-run=server for command reconcile is not supported yet")
    writer.check(options)
    failures = Failures()
    for item in await builder.from_files(session, options, failures):
        if item.resource.group == _GROUP and item.resource.kind.endswith(("Role", "RoleBinding")):
            await _reconcile(session, options, item)
    return failures.report()


async def _reconcile(session: Session, options: AuthReconcileOptions, item: Info) -> None:
    """Reconcile one role or binding, and print what had to change."""
    client = item.resource.at(session.client)
    try:
        live = await client.get(item.name, item.namespace)
    except ApiError as error:
        if not error.not_found:
            raise
        live = None
    is_binding = item.resource.kind.endswith("Binding")
    field = "subjects" if is_binding else "rules"
    remove = options.remove_extra_subjects if is_binding else options.remove_extra_permissions

    wanted, operation, missing, extra = plan(item.obj, live, field, remove=remove)
    protected = ((live or {}).get("metadata", {}).get("annotations") or {}).get(_AUTOUPDATE) == "false"
    if operation and not protected:
        wanted = await _write(session, options, item, wanted, operation)
    writer.report(options, item.label, "reconciled", wanted)
    if not operation:
        return

    caveat = f", but object opted out ({_AUTOUPDATE}: false)" if protected else ""
    print(f"\treconciliation required {operation}{caveat}", file=sys.stderr)
    struct_fields = _SUBJECT_FIELDS if is_binding else _RULE_FIELDS
    _print_entries(f"missing {field} added", missing, struct_fields)
    if remove:
        _print_entries(f"extra {field} removed", extra, struct_fields)


def _print_entries(title: str, entries: list[Object], struct_fields: dict[str, str]) -> None:
    if entries:
        print(f"\t{title}:", file=sys.stderr)
    for entry in entries:
        print(f"\t\t{_format_struct(entry, struct_fields)}", file=sys.stderr)


async def _write(session: Session, options: AuthReconcileOptions, item: Info, wanted: Object, operation: str) -> Object:
    """Perform the operation that :func:`plan` chose. For a creation, create a missing namespace first."""
    if operation == "update":
        return await writer.send(session, options, "PUT", item, wanted)
    if operation == "recreate":
        await writer.delete(session, options, item, uid=wanted["metadata"].pop("uid"))
        wanted["metadata"].pop("resourceVersion")
    elif item.namespace:
        await _ensure_namespace(session, options, item.namespace)
    return await writer.send(session, options, "POST", item, wanted)


async def _ensure_namespace(session: Session, options: AuthReconcileOptions, name: str) -> None:
    """Create the namespace if it is missing and the user may do so."""
    item = await builder.from_manifest(session, {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}})
    if await builder.fetched(session, [item], Failures()):
        return
    try:
        await writer.send(session, options, "POST", item, item.obj)
    except ApiError as error:
        if not (error.already_exists or error.code == 403):
            raise


def plan(
    expected: Object, live: Object | None, field: str, *, remove: bool
) -> tuple[Object, str, list[Object], list[Object]]:
    """Compute how to bring the ``live`` role or binding (None if it does not exist) in line with ``expected``.

    ``field`` is ``rules`` or ``subjects``, and ``remove`` drops the entries that ``expected`` lacks. Return:

    - the object to write
    - the operation: ``create``, ``update``, ``recreate``, or empty for none
    - the entries that ``live`` is missing
    - the entries that only ``live`` has
    """
    expected_entries = expected.get(field) or []
    if live is None:
        return expected, "create", expected_entries, []
    live_entries = live.get(field) or []
    if field == "rules":
        missing = uncovered(live_entries, expected_entries)
        extra = uncovered(expected_entries, live_entries)
    else:
        missing = [subject for subject in expected_entries if subject not in live_entries]
        extra = [subject for subject in live_entries if subject not in expected_entries]

    meta = {**live["metadata"]}
    for kind in ("labels", "annotations"):
        merged = {**(expected["metadata"].get(kind) or {}), **(meta.get(kind) or {})}
        if merged:
            meta[kind] = merged
    if expected.get("roleRef") != live.get("roleRef"):
        identity = {key: meta[key] for key in ("uid", "resourceVersion") if key in meta}
        return {**expected, "metadata": expected["metadata"] | identity}, "recreate", [], []

    wanted = {**live, "metadata": meta}
    if remove and (missing or extra):
        wanted[field] = expected_entries
    elif missing:
        wanted[field] = live_entries + missing
    if "aggregationRule" in expected:
        wanted["aggregationRule"] = _aggregated(expected["aggregationRule"], live.get("aggregationRule"), remove=remove)
    return wanted, "update" if wanted != live else "", missing, extra


def _aggregated(expected: Object, live: Object | None, *, remove: bool) -> Object:
    expected_entries = expected.get("clusterRoleSelectors") or []
    live_entries = (live or {}).get("clusterRoleSelectors") or []
    if remove:
        return {"clusterRoleSelectors": expected_entries}
    return {
        "clusterRoleSelectors": live_entries
        + [selector for selector in expected_entries if selector not in live_entries]
    }


# --- rule coverage ---


def breakdown_rule(rule: Object) -> list[Object]:
    """Break a policy rule down into rules that each allow one verb on one resource or URL."""
    rules: list[Object] = []
    names = [{"resourceNames": [name]} for name in rule.get("resourceNames") or []] or [{}]
    for group, resource, verb in product(rule.get("apiGroups") or [], rule.get("resources") or [], rule["verbs"]):
        rules += [{"apiGroups": [group], "resources": [resource], "verbs": [verb], **name} for name in names]
    rules += [
        {"nonResourceURLs": [url], "verbs": [verb]}
        for url, verb in product(rule.get("nonResourceURLs") or [], rule["verbs"])
    ]
    return rules


def uncovered(owned: list[Object], wanted: list[Object]) -> list[Object]:
    """Return the single-permission rules that ``wanted`` allows and ``owned`` does not."""
    permissions = [permission for rule in wanted for permission in breakdown_rule(rule)]
    return [permission for permission in permissions if not any(_covers(rule, permission) for rule in owned)]


def _covers(rule: Object, permission: Object) -> bool:
    """Return whether a rule allows a single permission from :func:`breakdown_rule`."""
    if not _has(rule, "verbs", permission["verbs"][0]):
        return False
    if "nonResourceURLs" in permission:
        path = permission["nonResourceURLs"][0]
        urls = rule.get("nonResourceURLs") or []
        return path in urls or any(url.endswith("*") and path.startswith(url[:-1]) for url in urls)
    resource = permission["resources"][0]
    _, _, subresource = resource.partition("/")
    covers_resource = _has(rule, "resources", resource) or (
        subresource != "" and f"*/{subresource}" in (rule.get("resources") or [])
    )
    names = rule.get("resourceNames") or []
    covers_name = not names or ("resourceNames" in permission and permission["resourceNames"][0] in names)
    return covers_resource and _has(rule, "apiGroups", permission["apiGroups"][0]) and covers_name


def _has(rule: Object, field: str, value: str) -> bool:
    return value in (rule.get(field) or []) or "*" in (rule.get(field) or [])


def _format_struct(entry: Object, fields: dict[str, str]) -> str:
    """Format a rule or subject as Go's ``%+v`` prints a struct."""
    values = {name: entry.get(field, [] if fields is _RULE_FIELDS else "") for field, name in fields.items()}
    texts = {name: f"[{' '.join(value)}]" if isinstance(value, list) else value for name, value in values.items()}
    return "{" + " ".join(f"{name}:{text}" for name, text in texts.items()) + "}"
