"""``mk8s auth can-i`` and ``auth whoami``. Upstream: ``kubectl/pkg/cmd/auth``."""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING

from minik8s.apimachinery.meta import Object
from minik8s.cli.printers import printing
from minik8s.cli.util.errors import CliError
from minik8s.cli.util.session import Session

if TYPE_CHECKING:
    from minik8s.cli.options.commands import AuthCanIOptions, AuthWhoamiOptions


_VERBS = (
    "get", "list", "watch", "create", "update", "patch", "delete", "deletecollection", "use", "bind", "impersonate", "*",
    "approve", "sign", "escalate", "attest",
)  # fmt: skip


async def can_i(session: Session, options: AuthCanIOptions) -> int:
    if options.list:
        return await _list(session, options)
    if len(options.words) not in (2, 3):
        raise CliError(
            "you must specify two arguments: verb resource or verb resource/resourceName.\n"
            "See 'mk8s auth can-i -h' for help and examples."
        )
    verb, what, *names = options.words
    if what.startswith("/"):
        spec: Object = {"nonResourceAttributes": {"path": what, "verb": verb}}
    else:
        spec = {"resourceAttributes": await _attributes(session, options, verb, what, names)}
    if verb not in _VERBS and not what.startswith("/"):
        print(f"Warning: verb '{verb}' is not a known verb\n", file=sys.stderr)
    review = {"apiVersion": "authorization.k8s.io/v1", "kind": "SelfSubjectAccessReview", "metadata": {}, "spec": spec}
    answer = await session.client.resource("authorization.k8s.io/v1", "selfsubjectaccessreviews").create(review)
    status = answer["status"]
    if not options.quiet:
        why = f" - {status['reason']}" if status.get("reason") and not status.get("allowed") else ""
        why += f" - {status['evaluationError']}" if status.get("evaluationError") else ""
        print("yes" if status.get("allowed") else f"no{why}")
    return 0 if status.get("allowed") else 1


async def _attributes(session: Session, options: AuthCanIOptions, verb: str, what: str, names: list[str]) -> Object:
    kind, _, name = what.partition("/")
    name = names[0] if names else name
    attributes: Object = {"verb": verb, "name": name, "subresource": options.subresource}
    attributes["namespace"] = "" if options.all_namespaces else session.namespace
    if kind == "*":
        return {**attributes, "resource": "*", "group": "*"}
    try:
        resource = await session.mapper.resolve(kind)
    except CliError:
        print(f"Warning: the server doesn't have a resource type '{kind}'\n", file=sys.stderr)
        plural, _, group = kind.partition(".")
        return {**attributes, "resource": plural, "group": group}
    if not resource.namespaced and not options.all_namespaces:
        group = f" in group '{resource.group}'" if resource.group else ""
        print(f"Warning: resource '{resource.plural}' is not namespace scoped{group}\n", file=sys.stderr)
        attributes["namespace"] = ""
    return {**attributes, "resource": resource.plural, "group": resource.group}


async def _list(session: Session, options: AuthCanIOptions) -> int:
    spec = {"namespace": session.namespace}
    review = {"apiVersion": "authorization.k8s.io/v1", "kind": "SelfSubjectRulesReview", "metadata": {}, "spec": spec}
    answer = await session.client.resource("authorization.k8s.io/v1", "selfsubjectrulesreviews").create(review)
    rows = []
    for rule in answer["status"].get("resourceRules") or []:
        for group in rule.get("apiGroups") or []:
            for resource in rule.get("resources") or []:
                name = f"{resource}.{group}" if group else resource
                rows.append([name, "[]", _listed(rule.get("resourceNames")), _listed(rule["verbs"])])
    for rule in answer["status"].get("nonResourceRules") or []:
        rows += [["", f"[{url}]", "[]", _listed(rule["verbs"])] for url in rule.get("nonResourceURLs") or []]
    header = ["Resources", "Non-Resource URLs", "Resource Names", "Verbs"]
    # kubectl sorts the rules by their string form.
    rows.sort(
        key=lambda row: (row[3], "[]" if "." not in row[0] else f"[{row[0].partition('.')[2]}]", f"[{row[0]}]", row[1])
    )
    printing.columns(rows, header=None if options.no_headers else header)
    return 0


def _listed(values: list[str] | None) -> str:
    return f"[{' '.join(values or [])}]"


async def whoami(session: Session, options: AuthWhoamiOptions) -> int:
    review = {"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview", "metadata": {}}
    answer = await session.client.resource("authentication.k8s.io/v1", "selfsubjectreviews").create(review)
    if printing.output_format(options):
        printing.print_with_flags(options, [answer], ["selfsubjectreview.authentication.k8s.io/"], as_list=False)
        return 0
    user = answer["status"]["userInfo"]
    rows = [["Username", user["username"]]]
    rows += [["UID", user["uid"]]] if user.get("uid") else []
    rows += [["Groups", _listed(user["groups"])]] if user.get("groups") else []
    rows += [[f"Extra: {key}", _listed(values)] for key, values in sorted((user.get("extra") or {}).items())]
    printing.columns(rows, header=["ATTRIBUTE", "VALUE"])
    return 0
