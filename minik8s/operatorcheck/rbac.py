"""Compares the permissions that the operator used with those that its manifests grant, and writes a minimal role."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator
from typing import NamedTuple, override

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.operatorcheck.calls import Call

_RBAC = "rbac.authorization.k8s.io"


class Permission(NamedTuple):
    """What one request needs. ``resource`` includes any subresource; ``namespace`` is empty for the whole cluster."""

    verb: str
    group: str
    resource: str
    namespace: str = ""
    name: str = ""

    @override
    def __str__(self) -> str:
        plural, slash, subresource = self.resource.partition("/")
        return f"{self.verb} {'.'.join(filter(None, (plural, self.group)))}{slash}{subresource}"

    def attributes(self) -> Object:
        """Return the ``resourceAttributes`` of a SubjectAccessReview."""
        resource, _, subresource = self.resource.partition("/")
        return {**self._asdict(), "resource": resource, "subresource": subresource}


class Account(NamedTuple):
    namespace: str
    name: str

    @property
    def user(self) -> str:
        return f"system:serviceaccount:{self.namespace}:{self.name}"

    @property
    def groups(self) -> tuple[str, ...]:
        return "system:serviceaccounts", f"system:serviceaccounts:{self.namespace}"


def permissions(call: Call, status: int) -> Iterator[Permission]:
    """Yield what a request needs. Discovery and self reviews are open to everybody."""
    if not call.plural or call.plural.startswith("selfsubject"):
        return
    selector = call.query.get("fieldSelector", "")
    name = selector.removeprefix("metadata.name=") if selector.startswith("metadata.name=") else call.name
    needed = Permission(call.verb, call.group, "/".join(filter(None, (call.plural, call.subresource))))
    needed = needed._replace(namespace=call.namespace, name=name.partition(",")[0])
    yield needed
    if call.flag("sendInitialEvents"):  # a client lists where the server cannot stream
        yield needed._replace(verb="list")
    if call.verb in ("update", "patch") and status == 201:
        yield needed._replace(verb="create")


def bound_accounts(objects: Iterable[Object]) -> dict[Account, list[Object]]:
    """Return the service accounts that the bindings among ``objects`` name, each with its bindings."""
    accounts = defaultdict(list)
    for obj in objects:
        if obj["kind"] in ("RoleBinding", "ClusterRoleBinding"):
            for subject in obj.get("subjects") or ():
                if subject.get("kind") == "ServiceAccount":
                    accounts[Account(subject.get("namespace") or meta.namespace(obj), subject["name"])].append(obj)
    return accounts


def unused(objects: Collection[Object], account: Account, used: Collection[Permission]) -> list[Permission]:
    """Return what the roles among ``objects`` grant to the account without any request needing it."""
    bound = {
        (binding["roleRef"]["kind"], binding["roleRef"]["name"]) for binding in bound_accounts(objects).get(account, ())
    }
    granted = {
        Permission(verb, group, resource)
        for role in objects
        if (role["kind"], meta.name(role)) in bound
        for rule in role.get("rules") or ()
        for verb in rule.get("verbs") or ()
        for group in rule.get("apiGroups") or ()
        for resource in rule.get("resources") or ()
    }
    covering = {
        Permission(verb, group, resource)
        for needed in used
        for verb in (needed.verb, "*")
        for group in (needed.group, "*")
        for resource in (needed.resource, "*", f"*/{needed.resource.partition('/')[2]}")
    }
    return sorted(granted - covering, key=lambda grant: (grant.group, grant.resource, grant.verb))


def by_resource(granted: Iterable[Permission]) -> list[str]:
    """Return a line for each resource, such as ``deployments.apps: delete, patch``."""
    verbs = defaultdict(list)
    for grant in granted:
        verbs[str(grant._replace(verb="")).strip()].append(grant.verb)
    return [f"{resource}: {', '.join(resource_verbs)}" for resource, resource_verbs in verbs.items()]


def minimal_roles(used: Collection[Permission], account: Account | None) -> list[Object]:
    """Return roles that allow exactly the used verbs.

    A Role covers what was used only in the operator's own namespace, and a ClusterRole the rest.
    """
    own_namespace = account.namespace if account else None
    cluster_wide = {needed[:3] for needed in used if needed.namespace != own_namespace}
    namespaced = {needed[:3] for needed in used} - cluster_wide
    name = account.name if account else "operator"
    roles = [
        {"kind": "ClusterRole", "metadata": {"name": name}, "rules": _rules(cluster_wide)},
        {"kind": "Role", "metadata": {"name": name, "namespace": own_namespace}, "rules": _rules(namespaced)},
    ]
    return [{"apiVersion": f"{_RBAC}/v1", **role} for role in roles if role["rules"]]


def _rules(needs: Iterable[tuple[str, str, str]]) -> list[Object]:
    verbs = defaultdict(list)
    for verb, group, resource in sorted(needs):
        verbs[group, resource].append(verb)
    resources = defaultdict(list)
    for (group, resource), resource_verbs in sorted(verbs.items()):
        resources[group, tuple(resource_verbs)].append(resource)
    return [
        {"apiGroups": [group], "resources": names, "verbs": list(resource_verbs)}
        for (group, resource_verbs), names in resources.items()
    ]
