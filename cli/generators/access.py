"""The ``create`` subcommands for service accounts, tokens, roles and role bindings."""

import sys

from minik8s.apimachinery.meta import Object
from minik8s.cli import flags
from minik8s.cli.command import declare
from minik8s.cli.flaggroups import CreateFlags, PrintFlags, SubjectFlags
from minik8s.cli.generators import labels_of, new_object
from minik8s.cli.printers import printing
from minik8s.cli.resource import builder, writer
from minik8s.cli.resource.creation import creates
from minik8s.cli.util.errors import CliError
from minik8s.cli.util.session import Session, one_name, require
from minik8s.kubeclient.rest import ApiError

_RBAC = "rbac.authorization.k8s.io"
_VERBS = {
    "get", "list", "watch", "create", "update", "patch", "delete", "deletecollection", "use", "bind", "escalate",
    "impersonate", "*",
}  # fmt: skip


class RuleFlags(CreateFlags):
    """The flags that describe an RBAC policy rule."""

    resource: list[str] = flags.string_slice("resources to allow, such as pods or deployments.apps/scale")
    resource_name: list[str] = flags.string_array("allow only the object with this name; may be repeated")
    verb: list[str] = flags.string_slice("verbs to allow, such as get,list")


@declare("create serviceaccount", CreateFlags, usage="NAME")
@creates("serviceaccount:")
def service_account(options: CreateFlags) -> Object:
    return new_object("v1", "ServiceAccount", one_name(options))


class CreateTokenOptions(PrintFlags):
    audience: list[str] = flags.string_array("intended audience of the token; may be repeated")
    bound_object_kind: str = flags.string("bind the token's lifetime to an object of this kind: Pod, Secret or Node")
    bound_object_name: str = flags.string("name of the bound object")
    bound_object_uid: str = flags.string("UID of the bound object")
    duration: float = flags.duration("requested lifetime of the token (0: the server's default)")


@declare("create token", CreateTokenOptions, usage="SERVICE_ACCOUNT_NAME")
async def token(session: Session, options: CreateTokenOptions) -> int:
    """Request a token for a service account, and print it."""
    name = one_name(options)
    _check_token_flags(options)
    spec: Object = {"audiences": options.audience or None, "expirationSeconds": int(options.duration) or None}
    if options.bound_object_kind:
        reference = {"kind": options.bound_object_kind, "apiVersion": "v1", "name": options.bound_object_name}
        spec["boundObjectRef"] = {**reference, "uid": options.bound_object_uid}
    request = {"kind": "TokenRequest", "apiVersion": "authentication.k8s.io/v1", "metadata": {}, "spec": spec}
    account = builder.Info(await session.mapper.resolve("serviceaccounts"), name, session.namespace)
    try:
        issued = await writer.send(session, options, "POST", account, request, subresource="token")
    except ApiError as error:
        raise CliError(f"failed to create token: {error.message}") from None
    if printing.output_format(options):
        printing.print_with_flags(options, [issued], [f"tokenrequest.authentication.k8s.io/{name}"], as_list=False)
    else:
        print(issued["status"]["token"])
    return 0


def _check_token_flags(options: CreateTokenOptions) -> None:
    if options.duration < 0:
        raise CliError("--duration must be greater than or equal to 0")
    if options.duration % 1:
        raise CliError("--duration cannot be expressed in units less than seconds")
    if not options.bound_object_kind:
        for flag, value in (("name", options.bound_object_name), ("uid", options.bound_object_uid)):
            if value:
                raise CliError(f"--bound-object-{flag} can only be set if --bound-object-kind is provided")
    elif options.bound_object_kind not in ("Node", "Pod", "Secret"):
        raise CliError("supported --bound-object-kind values are Node, Pod, Secret")
    elif not options.bound_object_name:
        raise CliError("--bound-object-name is required if --bound-object-kind is provided")


async def _rules(session: Session, options: RuleFlags) -> list[Object]:
    """Build policy rules from ``--verb``, ``--resource`` and ``--resource-name``, one for each API group."""
    verbs = _verbs(options)
    by_group: dict[str, list[str]] = {}
    for text in options.resource:
        name, _, subresource = text.partition("/")
        resource = await session.mapper.resolve(name) if name != "*" else None
        full = (resource.plural if resource else "*") + (f"/{subresource}" if subresource else "")
        by_group.setdefault(resource.group if resource else "", []).append(full)
    names = {"resourceNames": options.resource_name} if options.resource_name else {}
    return [
        {"verbs": verbs, "apiGroups": [group], "resources": list(dict.fromkeys(resources)), **names}
        for group, resources in by_group.items()
    ]


def _verbs(options: RuleFlags) -> list[str]:
    return ["*"] if "*" in options.verb else list(dict.fromkeys(options.verb))


def _check_verbs(options: RuleFlags) -> None:
    if not options.verb:
        raise CliError("at least one verb must be specified")
    for verb in options.verb:
        if verb not in _VERBS and options.resource:
            print(f"Warning: '{verb}' is not a standard resource verb", file=sys.stderr)


@declare(
    "create role",
    RuleFlags,
    usage="NAME --verb=verb --resource=resource.group/subresource [--resource-name=resourcename]",
)
@creates("")
async def role(session: Session, options: RuleFlags) -> Object:
    name = one_name(options)
    _check_verbs(options)
    if not options.resource:
        raise CliError("at least one resource must be specified")
    return {**new_object(f"{_RBAC}/v1", "Role", name), "rules": await _rules(session, options)}


class CreateClusterRoleOptions(RuleFlags):
    aggregation_rule: str = flags.string("aggregate the ClusterRoles that have these labels")
    non_resource_url: list[str] = flags.string_slice("URL paths to allow, such as /healthz")


@declare(
    "create clusterrole",
    CreateClusterRoleOptions,
    usage="NAME --verb=verb --resource=resource.group [--resource-name=resourcename]",
)
@creates("")
async def cluster_role(session: Session, options: CreateClusterRoleOptions) -> Object:
    manifest = new_object(f"{_RBAC}/v1", "ClusterRole", one_name(options))
    if options.aggregation_rule:
        if options.non_resource_url or options.verb or options.resource or options.resource_name:
            raise CliError(
                "aggregation rule must be specified without nonResourceURLs, verbs, resources or resourceNames"
            )
        selectors = [{"matchLabels": labels_of(options.aggregation_rule)}]
        return {**manifest, "rules": None, "aggregationRule": {"clusterRoleSelectors": selectors}}
    _check_verbs(options)
    if not (options.resource or options.non_resource_url):
        raise CliError("one of resource or nonResourceURL must be specified")
    rules = await _rules(session, options)
    if options.non_resource_url:
        rules.append({"verbs": _verbs(options), "nonResourceURLs": options.non_resource_url})
    return {**manifest, "rules": rules}


def subjects(options: SubjectFlags) -> list[Object]:
    """Build RBAC subjects from ``--user``, ``--group`` and ``--serviceaccount``."""
    entries: list[Object] = []
    for kind, names in (("User", options.users), ("Group", options.group)):
        entries += [{"kind": kind, "apiGroup": _RBAC, "name": name} for name in names]
    for text in options.serviceaccount:
        namespace, colon, name = text.partition(":")
        if not (namespace and colon and name):
            raise CliError("serviceaccount must be <namespace>:<name>")
        entries.append({"kind": "ServiceAccount", "name": name, "namespace": namespace})
    return entries


def _binding(options: SubjectFlags, kind: str, role_kind: str, role_name: str) -> Object:
    bound = subjects(options)
    binding = new_object(f"{_RBAC}/v1", kind, one_name(options))
    if bound:
        binding["subjects"] = bound
    binding["roleRef"] = {"apiGroup": _RBAC, "kind": role_kind, "name": role_name}
    return binding


class CreateRoleBindingOptions(CreateFlags, SubjectFlags):
    clusterrole: str = flags.string("ClusterRole to grant")
    role: str = flags.string("Role to grant")


@declare(
    "create rolebinding",
    CreateRoleBindingOptions,
    usage="NAME --clusterrole=NAME|--role=NAME [--user=username] [--group=groupname] "
    "[--serviceaccount=namespace:serviceaccountname]",
)
@creates("rolebinding:")
def role_binding(options: CreateRoleBindingOptions) -> Object:
    one_name(options)
    if bool(options.clusterrole) == bool(options.role):
        raise CliError("exactly one of clusterrole or role must be specified")
    role_kind = "ClusterRole" if options.clusterrole else "Role"
    return _binding(options, "RoleBinding", role_kind, options.clusterrole or options.role)


class CreateClusterRoleBindingOptions(CreateFlags, SubjectFlags):
    clusterrole: str = flags.string("ClusterRole to grant")


@declare(
    "create clusterrolebinding",
    CreateClusterRoleBindingOptions,
    usage="NAME --clusterrole=NAME [--user=username] [--group=groupname] "
    "[--serviceaccount=namespace:serviceaccountname]",
)
@creates("clusterrolebinding:")
def cluster_role_binding(options: CreateClusterRoleBindingOptions) -> Object:
    require(options, "clusterrole")
    return _binding(options, "ClusterRoleBinding", "ClusterRole", options.clusterrole)
