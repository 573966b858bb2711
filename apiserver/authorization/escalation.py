"""Prevents privilege escalation: a user who writes a role or binding must hold every permission that it grants.

Members of ``system:masters`` are exempt, as are users with the ``escalate`` verb on the role or the ``bind`` verb on
a binding's role.

Upstream: the ``policybased`` storage in ``pkg/registry/rbac``.
"""

from collections.abc import Iterable
from typing import cast, override

from minik8s.apimachinery import errors, v1
from minik8s.apimachinery.errors import quote
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import lookup
from minik8s.apiserver.admission.chain import Attributes, Plugin
from minik8s.apiserver.authentication.user import MASTERS_GROUP, User
from minik8s.apiserver.authorization.action import Action
from minik8s.apiserver.authorization.authorizer import Authorizer
from minik8s.apiserver.authorization.rbac import GROUP, binding_of
from minik8s.apiserver.authorization.rules import Rule, compact, describe, missing, quoted
from minik8s.apiserver.endpoint import copy_of
from minik8s.util.formats import jsonvalue

_EVERYTHING = (Rule(("*",), ("*",), ("*",)), Rule(("*",), urls=("*",)))
_ROLES = ("roles", "clusterroles")
_BINDINGS = ("rolebindings", "clusterrolebindings")
#: Metadata that the garbage collector may change without an escalation check.
_GC_METADATA = ("ownerReferences", "finalizers", "managedFields", "resourceVersion", "generation", "uid")


class Escalation(Plugin):
    """The escalation check as an admission plugin. It runs last in the mutating phase, so it sees the final object."""

    def __init__(self, authorizer: Authorizer) -> None:
        self._authorizer = authorizer

    @override
    async def admit(self, attributes: Attributes) -> None:
        resource = attributes.resource
        obj = attributes.obj
        old = attributes.old
        if resource.group != GROUP or obj is None or MASTERS_GROUP in attributes.user.groups:
            return
        if old is not None and jsonvalue.equal(_without_gc_metadata(obj), _without_gc_metadata(old)):
            return
        if resource.plural in _ROLES:
            await self._check_role(attributes, obj, old)
        elif resource.plural in _BINDINGS:
            await self._check_binding(attributes, obj)

    async def _check_role(self, attributes: Attributes, obj: Object, old: Object | None) -> None:
        user = attributes.user
        namespace = attributes.namespace
        name = obj["metadata"].get("name", "")
        plural = attributes.resource.plural
        name_in_url = "" if attributes.verb == "create" else name  # so a rule with resourceNames allows no POST
        if await self._authorizer.permits(user, Action("escalate", GROUP, plural, "", namespace, name_in_url)):
            return
        aggregates = obj.get("aggregationRule") or (old or {}).get("aggregationRule")
        if aggregates and self._missing_rights(user, "", _EVERYTHING):
            reason = "must have cluster-admin privileges to use the aggregationRule"
            raise errors.forbidden(attributes.resource, name, reason)
        self._require_held(attributes, name, [Rule.from_json(r) for r in obj.get("rules") or ()])

    async def _check_binding(self, attributes: Attributes, obj: Object) -> None:
        reference = obj.get("roleRef") or {}
        kind = reference.get("kind")
        name = reference.get("name") or ""
        if kind not in ("Role", "ClusterRole"):
            return  # validation will reject it
        plural = kind.lower() + "s"
        bind = Action("bind", reference.get("apiGroup", ""), plural, "", attributes.namespace, name)
        if await self._authorizer.permits(attributes.user, bind):
            return
        rules = self._authorizer.rbac.role(binding_of(cast(v1.RoleBinding, obj)).role)
        if rules is None:
            resource = lookup(GROUP, "v1", plural)
            assert resource is not None, f"{plural} is a row of the resource table"
            raise errors.not_found(resource, name)
        self._require_held(attributes, obj["metadata"].get("name", ""), rules)

    def _require_held(self, attributes: Attributes, name: str, rules: Iterable[Rule]) -> None:
        """Raise 403 unless the requesting user already holds every one of ``rules``."""
        lacking = self._missing_rights(attributes.user, attributes.namespace, rules)
        if lacking:
            raise errors.forbidden(attributes.resource, name, escalation_message(attributes.user, lacking))

    def _missing_rights(self, user: User, namespace: str, rules: Iterable[Rule]) -> list[Rule]:
        return missing(self._authorizer.rbac.rules_for(user, namespace), rules)


def escalation_message(user: User, lacking: list[Rule]) -> str:
    """Format upstream's escalation error, with one line per missing permission."""
    lines = "\n".join(sorted({describe(rule) for rule in compact(lacking)}))
    subject = f"user {quote(user.name)} (groups={quoted(user.groups)})"
    return f"{subject} is attempting to grant RBAC permissions not currently held:\n{lines}"


def _without_gc_metadata(obj: Object) -> Object:
    stripped: Object = copy_of(obj)
    for field in _GC_METADATA:
        stripped["metadata"].pop(field, None)
    return stripped
