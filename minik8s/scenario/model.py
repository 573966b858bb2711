"""The schema of a scenario file. Durations are written as in Go (``90s``, ``5m``) and held as seconds."""

from collections.abc import Callable
from typing import Annotated, Any, Literal, Self

from pydantic import AfterValidator, BaseModel, BeforeValidator, ConfigDict, Field, model_validator

from minik8s.api import hollow
from minik8s.api.hollowbehavior import Behavior
from minik8s.apimachinery import names, quantity
from minik8s.util.formats.duration import parse_seconds

_YEAR = 366 * 86_400.0


def _as_text(value: Any) -> Any:
    """Return a YAML number as text, so that ``cpu: 1`` needs no quotes."""
    return str(value) if type(value) in (int, float) else value


def _seconds(value: Any) -> float:
    return parse_seconds(str(value))


def _checked_by(check: Callable[[str], list[str]]) -> AfterValidator:
    def validate(text: str) -> str:
        if errors := check(text):
            raise ValueError(f"{text!r}: {errors[0]}")
        return text

    return AfterValidator(validate)


def _quantity(text: str) -> str:
    if quantity.milli(text) < 0:
        raise ValueError(f"{text!r} is negative")
    return text


def _behavior(behavior: dict[str, str]) -> dict[str, str]:
    Behavior().overridden({hollow.PREFIX + name: value for name, value in behavior.items()})
    return behavior


def _manifest(obj: dict[str, Any]) -> dict[str, Any]:
    metadata = obj.get("metadata")
    fields = (obj.get("apiVersion"), obj.get("kind"), metadata.get("name") if isinstance(metadata, dict) else None)
    if not all(isinstance(field, str) and field for field in fields):
        raise ValueError("an object needs apiVersion, kind and metadata.name")
    return obj


_Text = Annotated[str, BeforeValidator(_as_text)]
_Name = Annotated[str, Field(max_length=40), _checked_by(names.dns1035_label)]
_Quantity = Annotated[_Text, AfterValidator(_quantity)]
_Duration = Annotated[float, BeforeValidator(_seconds), Field(ge=0, le=_YEAR)]
_Count = Annotated[int, Field(ge=1, le=1_000_000, strict=True)]
_Replicas = Annotated[int, Field(ge=0, le=1_000_000, strict=True)]
_Rate = Annotated[float, Field(gt=0, le=100_000, strict=True)]


class _Model(BaseModel):
    model_config = ConfigDict(extra="forbid", frozen=True)


class Create(_Model):
    """Create ``count`` workloads of ``replicas`` pods each, at ``rate`` pods a second if that is set.

    The first ``services`` of them get a Service. ``maxUnavailable`` gives each a PodDisruptionBudget, and
    ``evictAfter`` is how long its pods tolerate a failed node. ``behavior`` holds ``hollow.minik8s.io/`` annotations,
    without that prefix. A DaemonSet has one pod on each hollow node.
    """

    name: _Name
    kind: Literal["Deployment", "StatefulSet", "DaemonSet", "Job"] = "Deployment"
    count: _Count = 1
    replicas: _Replicas = 1
    rate: _Rate | None = None
    cpu: _Quantity = "10m"
    memory: _Quantity = "10Mi"
    services: _Replicas = 0
    maxUnavailable: _Count | None = None
    evictAfter: _Duration | None = None
    behavior: Annotated[dict[str, _Text], AfterValidator(_behavior)] = {}

    @model_validator(mode="after")
    def _consistent(self) -> Self:
        if self.kind == "DaemonSet" and "replicas" in self.model_fields_set:
            raise ValueError("a DaemonSet has one pod on each node: remove replicas")
        if self.maxUnavailable and self.kind in ("DaemonSet", "Job"):
            raise ValueError("maxUnavailable is for a Deployment or StatefulSet")
        if self.services > self.count:
            raise ValueError(f"services is {self.services}, but count gives only {self.count} workloads")
        return self


class CreateObjects(_Model):
    """Create objects of any kind as written. With ``copies``, each is created that often: NAME-1, NAME-2 and so on."""

    objects: Annotated[list[Annotated[dict[str, Any], AfterValidator(_manifest)]], Field(min_length=1)]
    copies: _Count | None = None


class Scale(_Model):
    """Set the replicas of each workload that was created as ``name``."""

    name: _Name
    replicas: _Replicas


class Roll(_Model):
    """Roll the workloads that were created as ``name`` to a new image."""

    name: _Name


class Churn(_Model):
    """Delete random pods of the workloads ``name``, ``rate`` a second for ``duration``."""

    name: _Name
    rate: _Rate
    duration: _Duration


class Drain(_Model):
    """Cordon the first ``nodes`` hollow nodes, or those of ``zone``, evict the scenario's pods, and uncordon them."""

    zone: str = ""
    nodes: _Count | None = None

    @model_validator(mode="after")
    def _selects_nodes(self) -> Self:
        if not self.zone and self.nodes is None:
            raise ValueError("give zone, nodes or both")
        return self


class Fail(Drain):
    """Silence the first ``nodes`` hollow nodes, or those of ``zone``, for ``duration``, then bring them back."""

    duration: _Duration


class Wait(_Model):
    """Do nothing for ``duration``."""

    duration: _Duration


type Action = Create | CreateObjects | Scale | Roll | Churn | Drain | Fail | Wait


def _expand_wait(value: Any) -> Any:
    return value if isinstance(value, dict | Wait | None) else {"duration": value}


class Step(_Model):
    """One step of a scenario, with exactly one of these fields. ``wait: 10s`` means ``wait: {duration: 10s}``."""

    create: Create | None = None
    createObjects: CreateObjects | None = None
    scale: Scale | None = None
    roll: Roll | None = None
    churn: Churn | None = None
    drain: Drain | None = None
    fail: Fail | None = None
    wait: Annotated[Wait | None, BeforeValidator(_expand_wait)] = None

    @model_validator(mode="after")
    def _one_action(self) -> Self:
        if sum(action is not None for _, action in self) != 1:
            raise ValueError(f"a step has exactly one of {', '.join(type(self).model_fields)}")
        return self

    @property
    def action(self) -> Action:
        """The field that is set."""
        return next(action for _, action in self if action is not None)


class Scenario(_Model):
    """A scenario file.

    ``hollowNodes`` is the least number of nodes that it needs. Its workloads are spread over ``namespaces`` new
    namespaces. A step fails when it has made no progress for ``timeout``.
    """

    kind: Literal["Scenario"]
    name: _Name
    hollowNodes: Annotated[int, Field(ge=1, le=hollow.MAX_NODES, strict=True)] = 1
    namespaces: Annotated[int, Field(ge=1, le=10_000, strict=True)] = 1
    timeout: Annotated[_Duration, Field(gt=0)] = 300.0
    steps: Annotated[list[Step], Field(min_length=1)]

    @model_validator(mode="after")
    def _known_workloads(self) -> Self:
        kinds: dict[str, str] = {}
        for index, step in enumerate(self.steps):
            if error := _misuse(step.action, kinds):
                raise ValueError(f"steps[{index}]: {error}")
            if step.create:
                kinds[step.create.name] = step.create.kind
        return self


def _misuse(action: Action, kinds: dict[str, str]) -> str:
    """Return what is wrong with the workload name in an action, given the kinds created so far; "" if nothing is."""
    if isinstance(action, Create):
        return f"{action.name} was already created" if action.name in kinds else ""
    if not isinstance(action, Scale | Roll | Churn):
        return ""
    kind = kinds.get(action.name)
    if kind is None:
        return f"no earlier step creates {action.name}"
    if kind == "Job" or (kind == "DaemonSet" and isinstance(action, Scale)):
        return f"cannot {type(action).__name__.lower()} {action.name}, which is a {kind}"
    return ""
