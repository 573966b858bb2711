"""``mk8s auth can-i`` and ``auth whoami``. Upstream: ``kubectl/pkg/cmd/auth``."""

import sys

from minik8s.apimachinery.meta import Object
from minik8s.cli import flags
from minik8s.cli.command import declare
from minik8s.cli.flaggroups import AllNamespacesFlags, NoHeadersFlags, PrintFlags
from minik8s.cli.printers import printing
from minik8s.cli.util.errors import CliError
from minik8s.cli.util.session import Session
from minik8s.cli.util.terminal import columns

_VERBS = (
    "get", "list", "watch", "create", "update", "patch", "delete", "deletecollection", "use", "bind", "impersonate",
    "*", "approve", "sign", "escalate", "attest",
)  # fmt: skip


class AuthCanIOptions(AllNamespacesFlags, NoHeadersFlags):
    list: bool = flags.boolean("list all of your permissions in the namespace")
    quiet: bool = flags.boolean("print nothing; report the result by the exit code", short="q")
    subresource: str = flags.string("check access to this subresource, such as log")


@declare(
    "auth can-i",
    AuthCanIOptions,
    usage="VERB [TYPE | TYPE/NAME | NONRESOURCEURL]",
    examples="""
    mk8s auth can-i create pods --as=system:serviceaccount:default:robot
    mk8s auth can-i --list
    """,
)
async def can_i(session: Session, options: AuthCanIOptions) -> int:
    """Ask the server whether the user may make a request. The exit code is 0 only if so."""
    if options.list and (options.quiet or options.all_namespaces or options.subresource):
        raise CliError("list option can't be specified with neither quiet, all-namespaces nor subresource options")
    if options.list and options.words:
        raise CliError("list option must be specified with no arguments")
    if options.list:
        return await _list(session, options)
    if len(options.words) not in (2, 3):
        raise CliError(
            "you must specify two arguments: verb resource or verb resource/resourceName.\n"
            "See 'mk8s auth can-i -h' for help and examples."
        )

    verb, target, *names = options.words
    if target.startswith("/"):
        if options.subresource:
            raise CliError("--subresource can not be used with NonResourceURL")
        spec: Object = {"nonResourceAttributes": {"path": target, "verb": verb}}
    else:
        spec = {"resourceAttributes": await _attributes(session, options, verb, target, names)}
    if verb not in _VERBS and not target.startswith("/"):
        print(f"Warning: verb '{verb}' is not a known verb\n", file=sys.stderr)

    review = {"apiVersion": "authorization.k8s.io/v1", "kind": "SelfSubjectAccessReview", "metadata": {}, "spec": spec}
    response = await session.client.resource("authorization.k8s.io/v1", "selfsubjectaccessreviews").create(review)
    status = response["status"]
    if not options.quiet:
        explanation = f" - {status['reason']}" if status.get("reason") and not status.get("allowed") else ""
        explanation += f" - {status['evaluationError']}" if status.get("evaluationError") else ""
        print("yes" if status.get("allowed") else f"no{explanation}")
    return 0 if status.get("allowed") else 1


async def _attributes(session: Session, options: AuthCanIOptions, verb: str, target: str, names: list[str]) -> Object:
    """Return the ``resourceAttributes`` of the access review. An unknown resource type only causes a warning."""
    kind, _, name = target.partition("/")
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
    """Print everything that the user may do in the namespace, for ``--list``."""
    spec = {"namespace": session.namespace}
    review = {"apiVersion": "authorization.k8s.io/v1", "kind": "SelfSubjectRulesReview", "metadata": {}, "spec": spec}
    response = await session.client.resource("authorization.k8s.io/v1", "selfsubjectrulesreviews").create(review)
    rows = []
    for rule in response["status"].get("resourceRules") or []:
        for group in rule.get("apiGroups") or []:
            for resource in rule.get("resources") or []:
                name = f"{resource}.{group}" if group else resource
                rows.append([name, "[]", _go_list(rule.get("resourceNames")), _go_list(rule["verbs"])])
    for rule in response["status"].get("nonResourceRules") or []:
        rows += [["", f"[{url}]", "[]", _go_list(rule["verbs"])] for url in rule.get("nonResourceURLs") or []]

    header = ["Resources", "Non-Resource URLs", "Resource Names", "Verbs"]
    rows.sort(key=_rule_order)
    columns(rows, header=None if options.no_headers else header)
    return 0


def _rule_order(row: list[str]) -> tuple[str, ...]:
    """Return a row's sort key. kubectl sorts the rules by their string form."""
    resource, urls, _, verbs = row
    _, _, group = resource.partition(".")
    return verbs, f"[{group}]", f"[{resource}]", urls


def _go_list(values: list[str] | None) -> str:
    return f"[{' '.join(values or [])}]"


@declare("auth whoami", PrintFlags)
async def whoami(session: Session, options: PrintFlags) -> int:
    """Print the user's name, groups and other attributes, as the server authenticates them."""
    printing.check_format(options)
    review = {"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview", "metadata": {}}
    response = await session.client.resource("authentication.k8s.io/v1", "selfsubjectreviews").create(review)
    if printing.output_format(options):
        printing.print_with_flags(options, [response], ["selfsubjectreview.authentication.k8s.io/"], as_list=False)
        return 0
    user = response["status"]["userInfo"]
    rows = [["Username", user["username"]]]
    if user.get("uid"):
        rows.append(["UID", user["uid"]])
    if user.get("groups"):
        rows.append(["Groups", _go_list(user["groups"])])
    rows += [[f"Extra: {key}", _go_list(values)] for key, values in sorted((user.get("extra") or {}).items())]
    columns(rows, header=["ATTRIBUTE", "VALUE"])
    return 0
