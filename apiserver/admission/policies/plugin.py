"""The MutatingAdmissionPolicy and ValidatingAdmissionPolicy plugins. They do no work until a policy and a binding
exist.
"""

from functools import partial
from typing import TYPE_CHECKING, Any, override

from minik8s.apimachinery.meta import Object
from minik8s.apiserver.admission.chain import Attributes, Plugin
from minik8s.apiserver.admission.configuration import Configuration
from minik8s.apiserver.admission.lister import Lister
from minik8s.apiserver.admission.matching import is_exempt
from minik8s.apiserver.context import Context

if TYPE_CHECKING:
    from minik8s.apiserver.admission.policies.source import PolicySource

_GROUP = "admissionregistration.k8s.io"


class _Policies(Plugin):
    """The base of both plugins. It compiles a bound policy on the first request after it has changed."""

    sort = ""
    """The prefix of the resource names: ``mutating`` or ``validating``."""

    def __init__(self, context: Context, namespaces: Lister) -> None:
        self._context = context
        self._namespaces = namespaces
        policies = context.endpoint(_GROUP, f"{self.sort}admissionpolicies").cache
        bindings = context.endpoint(_GROUP, f"{self.sort}admissionpolicybindings").cache
        self._source: Configuration[PolicySource[Any]] = Configuration(self._build_source, policies, bindings)

    async def _source_for(self, attributes: Attributes) -> PolicySource[Any] | None:
        """Return the configured policies, or None if none has a binding or the request is exempt from policies."""
        return None if is_exempt(attributes.resource) else await self._source.current()

    def _build_source(self, policies: list[Object], bindings: list[Object]) -> PolicySource[Any] | None:
        if not policies or not bindings:
            return None
        from minik8s.apiserver.admission.policies.source import PolicySource  # noqa: PLC0415

        compiled = partial(self._source.compiled, self._policy_class())
        return PolicySource(self._context, self._namespaces, compiled, policies, bindings) or None

    def _policy_class(self) -> Any:
        """Return the class that compiles a policy, importing it on first use."""
        raise NotImplementedError


class MutatingPolicies(_Policies):
    handles = frozenset({"CREATE", "UPDATE", "CONNECT"})
    sort = "mutating"

    @override
    def _policy_class(self) -> Any:
        from minik8s.apiserver.admission.policies.mutating import MutatingPolicy  # noqa: PLC0415

        return MutatingPolicy

    @override
    async def admit(self, attributes: Attributes) -> None:
        policies = await self._source_for(attributes)
        if policies is not None:
            from minik8s.apiserver.admission.policies.mutating_dispatcher import dispatch  # noqa: PLC0415

            await dispatch(policies, attributes)


class ValidatingPolicies(_Policies):
    handles = frozenset({"CREATE", "UPDATE", "DELETE", "CONNECT"})
    sort = "validating"

    @override
    def _policy_class(self) -> Any:
        from minik8s.apiserver.admission.policies.validating import ValidatingPolicy  # noqa: PLC0415

        return ValidatingPolicy

    @override
    async def validate(self, attributes: Attributes) -> None:
        policies = await self._source_for(attributes)
        if policies is not None:
            from minik8s.apiserver.admission.policies.validating_dispatcher import validate  # noqa: PLC0415

            await validate(policies, attributes)
