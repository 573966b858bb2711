"""Requires the author of a policy or binding to have read access to the parameters that it references.

Policies read parameters with the API server's privileges, so a policy could otherwise leak any Secret to its author.
Upstream: ``pkg/registry/admissionregistration/*/authz.go``.
"""

from typing import override

from minik8s.apimachinery.errors import FieldError, forbidden_field, invalid
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import by_kind
from minik8s.apiserver.admission.chain import Attributes, Plugin
from minik8s.apiserver.authentication.user import User
from minik8s.apiserver.authorization.action import Action
from minik8s.apiserver.context import Context

_GROUP = "admissionregistration.k8s.io"
_POLICIES = ("mutatingadmissionpolicies", "validatingadmissionpolicies")
_BINDINGS = {f"{mode}admissionpolicybindings": f"{mode}admissionpolicies" for mode in ("mutating", "validating")}


class ParamAuthorization(Plugin):
    resources = frozenset({*_POLICIES, *_BINDINGS})

    def __init__(self, context: Context) -> None:
        self._context = context

    @override
    async def validate(self, attributes: Attributes) -> None:
        resource = attributes.resource
        obj = attributes.obj
        if resource.group != _GROUP or obj is None:
            return
        spec = obj.get("spec") or {}
        old_spec = (attributes.old or {}).get("spec") or {}
        changed = {field: value for field, value in spec.items() if value != old_spec.get(field)}
        denial: FieldError | None = None
        if resource.plural in _POLICIES and changed.get("paramKind"):
            denial = await self._check_policy(attributes.user, spec["paramKind"])
        elif resource.plural in _BINDINGS and spec.get("paramRef") and changed.keys() & {"paramRef", "policyName"}:
            denial = await self._check_binding(attributes.user, spec, _BINDINGS[resource.plural])
        if denial is not None:
            raise invalid(resource, attributes.name, [denial])

    async def _check_policy(self, user: User, kind: Object) -> FieldError | None:
        if await self._is_permitted(user, "get", kind, name="*"):
            return None
        param_kind = f"(kind={kind['kind']}, apiVersion={kind['apiVersion']})"
        detail = f'user {user.name} must have "get" permission on all objects of the referenced paramKind {param_kind}'
        return forbidden_field("spec.paramKind", detail)

    async def _check_binding(self, user: User, spec: Object, policies: str) -> FieldError | None:
        """Check that the user may read a binding's parameters. If its policy does not exist yet, that takes read access
        to all resources.
        """
        live = await self._context.endpoint(_GROUP, policies).read_from_store(spec["policyName"])
        policy = {} if live is None else live[0]["spec"]
        reference = spec["paramRef"]
        name = reference.get("name") or ""
        namespace = reference.get("namespace") or ""
        verb = "get" if name else "list"
        if await self._is_permitted(user, verb, policy.get("paramKind"), name=name, namespace=namespace):
            return None
        detail = f'user {user.name} does not have "{verb}" permission on the object referenced by paramRef'
        return forbidden_field("spec.paramRef", detail)

    async def _is_permitted(
        self, user: User, verb: str, kind: Object | None, *, name: str, namespace: str = ""
    ) -> bool:
        group = "*"
        plural = "*"
        if kind is not None:
            group = kind["apiVersion"].rpartition("/")[0]
            row = by_kind(kind["apiVersion"], kind["kind"])
            plural = row.plural if row is not None else "*"
        action = Action(verb, group, plural, namespace=namespace, name=name)
        allowed: bool = await self._context.authorizer.permits(user, action)
        return allowed
