"""The MutatingAdmissionPolicy and ValidatingAdmissionPolicy plugins. They do no work until a policy and a binding
exist.
"""

from typing import TYPE_CHECKING, Any

from minik8s.apiserver.admission.lister import Lister
from minik8s.apiserver.admission.matching import is_exempt
from minik8s.apiserver.admission_chain import Attributes, Plugin
from minik8s.apiserver.context import Context

if TYPE_CHECKING:
    from minik8s.apiserver.admission.policies.source import PolicySource

_GROUP = "admissionregistration.k8s.io"


class _Policies(Plugin):
    """The base of both plugins. It compiles the policies on the first request after one of them has changed."""

    sort = ""
    """The prefix of the resource names: ``mutating`` or ``validating``."""

    def __init__(self, context: Context, namespaces: Lister) -> None:
        self._context = context
        self._namespaces = namespaces
        self._policies = context.endpoint(_GROUP, f"{self.sort}admissionpolicies").cache
        self._bindings = context.endpoint(_GROUP, f"{self.sort}admissionpolicybindings").cache
        self._source: PolicySource[Any] | None = None
        self._stale = True
        for cache in (self._policies, self._bindings):
            cache.listeners.append(self._changed)

    def _changed(self, change: object) -> None:
        self._stale = True

    def _source_for(self, attributes: Attributes) -> "PolicySource[Any] | None":
        """Return the configured policies, or None if none has a binding or the request is exempt from policies."""
        if self._stale:
            self._source = self._build_source()
            self._stale = False
        return None if self._source is None or is_exempt(attributes.resource) else self._source

    def _build_source(self) -> "PolicySource[Any] | None":
        if not len(self._policies) or not len(self._bindings):
            return None
        from minik8s.apiserver.admission.policies.source import PolicySource

        policies = [self._policies.codec.decode_body(entry.body) for entry in self._policies.entries("")]
        bindings = [self._bindings.codec.decode_body(entry.body) for entry in self._bindings.entries("")]
        return PolicySource(self._context, self._namespaces, self._policy_class(), policies, bindings) or None

    def _policy_class(self) -> Any:
        """Return the class that compiles a policy, importing it on first use."""
        raise NotImplementedError


class MutatingPolicies(_Policies):
    handles = frozenset({"CREATE", "UPDATE", "CONNECT"})
    sort = "mutating"

    def _policy_class(self) -> Any:
        from minik8s.apiserver.admission.policies.mutating import MutatingPolicy

        return MutatingPolicy

    async def admit(self, attributes: Attributes) -> None:
        policies = self._source_for(attributes)
        if policies is not None:
            from minik8s.apiserver.admission.policies.mutating_dispatcher import dispatch

            await dispatch(policies, attributes)


class ValidatingPolicies(_Policies):
    handles = frozenset({"CREATE", "UPDATE", "DELETE", "CONNECT"})
    sort = "validating"

    def _policy_class(self) -> Any:
        from minik8s.apiserver.admission.policies.validating import ValidatingPolicy

        return ValidatingPolicy

    async def validate(self, attributes: Attributes) -> None:
        policies = self._source_for(attributes)
        if policies is not None:
            from minik8s.apiserver.admission.policies.validating_dispatcher import validate

            await validate(policies, attributes)
