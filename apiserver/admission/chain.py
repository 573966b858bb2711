"""The admission interfaces and chain: all plugins first mutate the object, then validate the result.

Upstream: ``k8s.io/apiserver/pkg/admission``. The plugins are in ``admission``.
"""

from collections.abc import Awaitable, Callable, Sequence
from contextlib import AbstractContextManager, nullcontext
from typing import Any, Generic

from minik8s.api.podresources import Amounts
from minik8s.apimachinery import errors
from minik8s.apimachinery.meta import Object, ObjectT
from minik8s.apimachinery.resources import Resource
from minik8s.apiserver.authentication.user import User


class Attributes(Generic[ObjectT]):
    """The request that admission sees. ``operation`` is CREATE, UPDATE, DELETE or CONNECT; ``old`` is the stored
    object. A plugin names the kind that it handles, as in ``Attributes[v1.Pod]``, so that mypy checks its fields.
    """

    __slots__ = (
        "annotations", "charged", "dry_run", "is_reinvocation", "name", "namespace", "needs_reinvocation", "obj", "old",
        "operation", "options", "read_sent", "reinvocation_state", "resource", "resource_path", "sent", "subresource",
        "user", "verb", "waits", "warnings",
    )  # fmt: skip

    def __init__(
        self,
        operation: str,
        resource: Resource,
        obj: ObjectT | None,
        old: ObjectT | None,
        user: User,
        *,
        namespace: str = "",
        name: str = "",
        subresource: str = "",
        verb: str = "",
        dry_run: bool = False,
        options: Object | None = None,
        warnings: list[str] | None = None,
        annotations: dict[str, str] | None = None,
        waits: list[float] | None = None,
    ) -> None:
        self.operation = operation
        self.resource = resource
        self.obj = obj
        self.old = old
        self.user = user
        self.namespace = namespace
        self.name = name
        self.subresource = subresource
        path = resource.plural if resource.definition is None else resource.group_resource
        self.resource_path = f"{path}/{subresource}" if subresource else path
        """Such as ``pods`` or ``pods/binding``. A custom resource includes its group, to avoid name clashes."""
        self.verb = verb or operation.lower()  # tells a patch from an update
        self.dry_run = dry_run
        self.options = options  # the fields of ``CreateOptions``, ``UpdateOptions`` or ``DeleteOptions``
        self.needs_reinvocation = False  # a webhook or policy changed the object
        self.is_reinvocation = False
        self.charged: Amounts | None = None  # the object's usage, if an earlier attempt has charged the quotas for it
        self.sent: Object | None = None  # the object before decoding, which tells an empty list from a missing one
        self.read_sent: Callable[[], Awaitable[Object]] | None = None  # gives ``sent`` if nothing has needed it yet
        self.reinvocation_state: dict[str, Any] | None = None  # by plugin
        self.warnings: list[str] = [] if warnings is None else warnings
        self.annotations: dict[str, str] = {} if annotations is None else annotations  # for the audit log
        self.waits: list[float] = [] if waits is None else waits  # seconds in webhooks, for the request's metrics

    def forbidden(self, reason: str) -> errors.StatusError:
        """Build the 403 for this operation, naming the object by ``generateName`` if it has no name yet."""
        metadata = (self.obj.get("metadata") if self.obj else None) or {}
        name = self.name or metadata.get("name") or metadata.get("generateName") or "Unknown"
        return errors.forbidden(self.resource, name, reason)


class Plugin:
    """An admission plugin. ``handles`` lists the operations it sees; both methods reject by raising ``StatusError``."""

    handles: frozenset[str] = frozenset({"CREATE", "UPDATE"})
    resources: frozenset[str] = frozenset()
    """If not empty, the plural names of the only resources that concern the plugin, so that the chain can skip it for
    others. The plugin must still check the group and the subresource.
    """

    async def admit(self, attributes: Attributes[Any]) -> None:
        """Run the mutating phase, which may change ``attributes.obj``."""

    async def validate(self, attributes: Attributes[Any]) -> None:
        """Run the validating phase, which must not change the object."""


#: A plugin's bound ``admit`` or ``validate`` method.
type Step = Callable[[Attributes], Awaitable[None]]
#: Given a phase's steps and whether they mutate, returns a context that lasts for the phase and yields the steps.
type _PhaseObserver = Callable[[Sequence[Step], bool], AbstractContextManager[Sequence[Step]]]
_OPERATIONS = ("CREATE", "UPDATE", "DELETE", "CONNECT")


def unobserved(steps: Sequence[Step], mutating: bool) -> AbstractContextManager[Sequence[Step]]:
    """Yield the steps as they are. This is ``Chain.observe_phase`` while tracing is off."""
    return nullcontext(steps)


class _Phase:
    """The steps of the mutating or the validating phase, by operation and resource. ``method`` names the phase."""

    def __init__(self, plugins: list[Plugin], method: str) -> None:
        implementing = [plugin for plugin in plugins if getattr(type(plugin), method) is not getattr(Plugin, method)]
        self._plurals = frozenset[str]().union(*(plugin.resources for plugin in implementing))
        self._steps: dict[tuple[str, str], list[Step]] = {}
        for operation in _OPERATIONS:
            for plural in ("", *self._plurals):  # "" stands for every resource that no plugin names
                self._steps[operation, plural] = [
                    getattr(plugin, method)
                    for plugin in implementing
                    if operation in plugin.handles and (not plugin.resources or plural in plugin.resources)
                ]

    def steps(self, attributes: Attributes) -> list[Step]:
        plural = attributes.resource.plural
        return self._steps[attributes.operation, plural if plural in self._plurals else ""]


class Chain:
    """Runs admission plugins in order, and reinvokes the mutating ones if a webhook or policy changed the object."""

    def __init__(self, plugins: list[Plugin]) -> None:
        self.observe_phase: _PhaseObserver = unobserved
        self._mutating = _Phase(plugins, "admit")
        self._validating = _Phase(plugins, "validate")

    async def admit(self, attributes: Attributes) -> None:
        """Run the mutating phase, and once more if a webhook or policy changed the object."""
        await self._run(self._mutating, attributes)
        if attributes.needs_reinvocation:
            attributes.is_reinvocation = True
            await self._run(self._mutating, attributes)

    async def validate(self, attributes: Attributes) -> None:
        """Run the validating phase."""
        requested_name = attributes.name
        if not requested_name and attributes.obj is not None:
            attributes.name = attributes.obj["metadata"].get("name") or ""  # the name may have been generated by now
        await self._run(self._validating, attributes)
        attributes.name = requested_name

    async def _run(self, phase: _Phase, attributes: Attributes) -> None:
        with self.observe_phase(phase.steps(attributes), phase is self._mutating) as steps:
            for step in steps:
                await step(attributes)
