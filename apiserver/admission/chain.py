"""The admission chain: first every plugin may change the object; when it is complete, every plugin may refuse it."""

from typing import Any

from minik8s.apimachinery import errors
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import Resource
from minik8s.apiserver.user import User


class Attributes:
    """One operation under admission. ``operation`` is CREATE, UPDATE, DELETE or CONNECT; ``old`` what is there now."""

    __slots__ = (
        "again", "annotations", "changed", "dry_run", "name", "namespace", "obj", "old", "operation", "options", "resource", "rounds",
        "subresource", "user", "verb", "warnings",
    )  # fmt: skip

    def __init__(
        self,
        operation: str,
        resource: Resource,
        obj: Object | None,
        old: Object | None,
        user: User,
        *,
        namespace: str = "",
        name: str = "",
        subresource: str = "",
        verb: str = "",
        dry_run: bool = False,
        options: Any = None,
        warnings: list[str] | None = None,
        annotations: dict[str, str] | None = None,
    ) -> None:
        self.operation = operation
        self.resource = resource
        self.obj = obj
        self.old = old
        self.user = user
        self.namespace = namespace
        self.name = name
        self.subresource = subresource
        self.verb = verb or operation.lower()  # update or patch
        self.dry_run = dry_run
        self.options = options  # ``DeleteOptions``, or the ``Options`` of another write
        self.changed = False  # by a webhook or a policy: all plugins look at the object once more
        self.again = False  # they do that now
        self.rounds: dict[str, Any] | None = None  # see ``rounds.py``
        self.warnings: list[str] = [] if warnings is None else warnings
        self.annotations: dict[str, str] = {} if annotations is None else annotations  # for the audit log

    @property
    def what(self) -> str:
        """The resource, as ``pods`` or ``pods/binding``. A custom kind's has its group: it may be called like a built-in one."""
        name = self.resource.plural if self.resource.definition is None else self.resource.group_resource
        return f"{name}/{self.subresource}" if self.subresource else name

    def forbidden(self, why: str) -> errors.StatusError:
        """The refusal of this operation. A name that is yet to be generated is given as far as it is known."""
        metadata = (self.obj or {}).get("metadata") or {}
        name = self.name or metadata.get("name") or metadata.get("generateName") or "Unknown"
        return errors.forbidden(self.resource, name, why)


class Plugin:
    """One rule. ``handles`` names the operations it wants to see; both methods may raise ``StatusError``."""

    handles: frozenset[str] = frozenset({"CREATE", "UPDATE"})

    async def admit(self, attributes: Attributes) -> None:
        """May change ``attributes.obj``."""

    async def validate(self, attributes: Attributes) -> None:
        """Only looks."""


class Chain:
    """The plugins in order."""

    def __init__(self, plugins: list[Plugin]) -> None:
        self._admit: dict[str, list[Plugin]] = {}
        self._validate: dict[str, list[Plugin]] = {}
        for operation in ("CREATE", "UPDATE", "DELETE", "CONNECT"):
            handling = [p for p in plugins if operation in p.handles]
            self._admit[operation] = [p for p in handling if type(p).admit is not Plugin.admit]
            self._validate[operation] = [p for p in handling if type(p).validate is not Plugin.validate]

    async def admit(self, attributes: Attributes) -> None:
        for plugin in self._admit[attributes.operation]:
            await plugin.admit(attributes)
        if attributes.changed:
            attributes.again = True
            for plugin in self._admit[attributes.operation]:
                await plugin.admit(attributes)

    async def validate(self, attributes: Attributes) -> None:
        given = attributes.name
        if not given and attributes.obj is not None:
            attributes.name = attributes.obj["metadata"].get("name") or ""  # generated meanwhile
        for plugin in self._validate[attributes.operation]:
            await plugin.validate(attributes)
        attributes.name = given
