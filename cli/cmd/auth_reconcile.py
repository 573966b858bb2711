"""``mk8s auth reconcile``: adds missing rules and subjects to RBAC objects. Upstream:
``component-helpers/auth/rbac/reconciliation``.
"""

from __future__ import annotations

import sys
from itertools import product
from typing import TYPE_CHECKING

from minik8s.apimachinery.meta import Object
from minik8s.cli.resource import builder, writer
from minik8s.cli.resource.builder import Info
from minik8s.cli.util.errors import CliError
from minik8s.cli.util.session import Session
from minik8s.kubeclient.rest import ApiError

if TYPE_CHECKING:
    from minik8s.cli.options.commands import AuthReconcileOptions


_GROUP = "rbac.authorization.k8s.io"
_PROTECTED = "rbac.authorization.kubernetes.io/autoupdate"
_RULE = {
    "verbs": "Verbs", "apiGroups": "APIGroups", "resources": "Resources", "resourceNames": "ResourceNames",
    "nonResourceURLs": "NonResourceURLs",
}  # fmt: skip
_SUBJECT = {"kind": "Kind", "apiGroup": "APIGroup", "name": "Name", "namespace": "Namespace"}


async def reconcile(session: Session, options: AuthReconcileOptions) -> int:
    if options.words:
        raise CliError("no arguments are allowed")
    if writer.dry_run(options) == "server":
        raise CliError("--dry-run=server for command reconcile is not supported yet")
    for item in await builder.from_files(session, options):
        if item.resource.group == _GROUP and item.resource.kind.endswith(("Role", "RoleBinding")):
            await _reconcile(session, options, item)
    return 0


async def _reconcile(session: Session, options: AuthReconcileOptions, item: Info) -> None:
    client = item.resource.at(session.client)
    try:
        live = await client.get(item.name, item.namespace)
    except ApiError as error:
        if not error.not_found:
            raise
        live = None
    binding = item.resource.kind.endswith("Binding")
    field, remove = (
        ("subjects", options.remove_extra_subjects) if binding else ("rules", options.remove_extra_permissions)
    )
    wanted, operation, missing, extra = plan(item.found, live, field, remove=remove)
    protected = ((live or {}).get("metadata", {}).get("annotations") or {}).get(_PROTECTED) == "false"
    if operation and options.dry_run == "none" and not protected:
        wanted = await _write(session, item, wanted, operation)
    writer.report(options, item.label, "reconciled", wanted)
    if not operation:
        return
    caveat = f", but object opted out ({_PROTECTED}: false)" if protected else ""
    print(f"\treconciliation required {operation}{caveat}", file=sys.stderr)
    shown = [(f"missing {field} added", missing)] + ([(f"extra {field} removed", extra)] if remove else [])
    for title, entries in shown:
        if entries:
            print(
                f"\t{title}:",
                *(f"\t\t{_format_struct(entry, _SUBJECT if binding else _RULE)}" for entry in entries),
                sep="\n",
                file=sys.stderr,
            )


async def _write(session: Session, item: Info, wanted: Object, operation: str) -> Object:
    client = item.resource.at(session.client)
    if operation == "update":
        return await client.update(wanted)
    if operation == "recreate":
        await client.delete(item.name, item.namespace, uid=wanted["metadata"].pop("uid"))
        wanted["metadata"].pop("resourceVersion")
    elif item.namespace:
        try:
            await session.client.resource("v1", "namespaces").create(
                {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": item.namespace}}
            )
        except ApiError as error:
            if not (error.already_exists or error.code == 403):
                raise
    return await client.create(wanted, item.namespace)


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
    here = expected.get(field) or []
    if live is None:
        return expected, "create", here, []
    there = live.get(field) or []
    if field == "rules":
        missing = uncovered(there, here)
        extra = uncovered(here, there)
    else:
        missing = [s for s in here if s not in there]
        extra = [s for s in there if s not in here]
    meta = {**live["metadata"]}
    for kind in ("labels", "annotations"):
        merged = {**(expected["metadata"].get(kind) or {}), **(meta.get(kind) or {})}
        if merged:
            meta[kind] = merged
    if expected.get("roleRef") != live.get("roleRef"):
        return {**live, **expected, "metadata": meta}, "recreate", missing, extra
    wanted = {**live, "metadata": meta}
    if remove and (missing or extra):
        wanted[field] = here
    elif missing:
        wanted[field] = there + missing
    if "aggregationRule" in expected:
        wanted["aggregationRule"] = _aggregated(expected["aggregationRule"], live.get("aggregationRule"), remove=remove)
    return wanted, "update" if wanted != live else "", missing, extra


def _aggregated(expected: Object, live: Object | None, *, remove: bool) -> Object:
    here = expected.get("clusterRoleSelectors") or []
    there = (live or {}).get("clusterRoleSelectors") or []
    if remove:
        return {"clusterRoleSelectors": here}
    return {"clusterRoleSelectors": there + [selector for selector in here if selector not in there]}


# --- rule coverage ---


def breakdown_rule(rule: Object) -> list[Object]:
    """Break a policy rule down into rules that each allow one verb on one resource or URL."""
    found: list[Object] = []
    names = [{"resourceNames": [name]} for name in rule.get("resourceNames") or []] or [{}]
    for group, resource, verb in product(rule.get("apiGroups") or [], rule.get("resources") or [], rule["verbs"]):
        found += [{"apiGroups": [group], "resources": [resource], "verbs": [verb], **name} for name in names]
    found += [
        {"nonResourceURLs": [url], "verbs": [verb]}
        for url, verb in product(rule.get("nonResourceURLs") or [], rule["verbs"])
    ]
    return found


def uncovered(owned: list[Object], wanted: list[Object]) -> list[Object]:
    """Return the single-permission rules that ``wanted`` allows and ``owned`` does not."""
    return [one for rule in wanted for one in breakdown_rule(rule) if not any(_covers(rule_, one) for rule_ in owned)]


def _covers(rule: Object, one: Object) -> bool:
    if not _has(rule, "verbs", one["verbs"][0]):
        return False
    if "nonResourceURLs" in one:
        path = one["nonResourceURLs"][0]
        urls = rule.get("nonResourceURLs") or []
        return path in urls or any(url.endswith("*") and path.startswith(url[:-1]) for url in urls)
    resource = one["resources"][0]
    _, _, subresource = resource.partition("/")
    named = _has(rule, "resources", resource) or (
        subresource != "" and f"*/{subresource}" in (rule.get("resources") or [])
    )
    names = rule.get("resourceNames") or []
    allowed = not names or ("resourceNames" in one and one["resourceNames"][0] in names)
    return named and _has(rule, "apiGroups", one["apiGroups"][0]) and allowed


def _has(rule: Object, field: str, value: str) -> bool:
    return value in (rule.get(field) or []) or "*" in (rule.get(field) or [])


def _format_struct(entry: Object, fields: dict[str, str]) -> str:
    """Format a rule or subject as Go's ``%+v`` prints a struct."""
    shown = {name: entry.get(field, [] if fields is _RULE else "") for field, name in fields.items()}
    texts = {name: f"[{' '.join(value)}]" if isinstance(value, list) else value for name, value in shown.items()}
    return "{" + " ".join(f"{name}:{text}" for name, text in texts.items()) + "}"
