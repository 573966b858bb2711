"""Models of the plugin arguments in a profile's ``pluginConfig``."""

from typing import Annotated, Literal, Self

from pydantic import BaseModel, ConfigDict, Field, model_validator

from minik8s.componentbase import upstream

Percentage = Annotated[int, Field(ge=0, le=100)]
Weight = Annotated[int, Field(ge=1, le=100)]


class Model(BaseModel):
    """Base model that rejects unknown fields."""

    model_config = ConfigDict(extra="forbid")


class _Arguments(Model):
    apiVersion: Literal["", "kubescheduler.config.k8s.io/v1"] = ""
    kind: str = ""


class Resource(Model):
    name: str
    weight: Weight = 1


_CPU_AND_MEMORY = [Resource(name="cpu"), Resource(name="memory")]


class Point(Model):
    """A point of the RequestedToCapacityRatio shape: the score (0 to 10) at a utilization (percent)."""

    utilization: Percentage
    score: Annotated[int, Field(ge=0, le=10)]


class Ratio(Model):
    shape: Annotated[list[Point], Field(min_length=1)]

    @model_validator(mode="after")
    def _validate_order(self) -> Self:
        utilizations = [point.utilization for point in self.shape]
        if utilizations != sorted(set(utilizations)):
            raise ValueError("utilization values must be sorted in increasing order")
        return self


class ScoringStrategy(Model):
    type: Literal["LeastAllocated", "MostAllocated", "RequestedToCapacityRatio"] = "LeastAllocated"
    resources: list[Resource] = _CPU_AND_MEMORY
    requestedToCapacityRatio: Ratio | None = None

    @model_validator(mode="after")
    def _validate_ratio(self) -> Self:
        if (self.type == "RequestedToCapacityRatio") != (self.requestedToCapacityRatio is not None):
            raise ValueError("requestedToCapacityRatio must be set exactly when the type is RequestedToCapacityRatio")
        return self


class FitArguments(_Arguments):
    ignoredResources: list[str] = []
    ignoredResourceGroups: list[str] = []
    scoringStrategy: ScoringStrategy = ScoringStrategy()


class SpreadConstraint(Model):
    """A default topology spread constraint. It has no selector: it counts the pods of the pod's workload."""

    topologyKey: str
    maxSkew: Annotated[int, Field(ge=1)]
    whenUnsatisfiable: Literal["DoNotSchedule", "ScheduleAnyway"]


class SpreadArguments(_Arguments):
    defaultConstraints: list[SpreadConstraint] = []
    defaultingType: Literal["System", "List"] = "System"

    @model_validator(mode="after")
    def _validate_defaulting_type(self) -> Self:
        if self.defaultConstraints and self.defaultingType == "System":
            raise ValueError("defaultConstraints need defaultingType: List")
        return self


class InterPodAffinityArguments(_Arguments):
    hardPodAffinityWeight: Percentage = 1
    ignorePreferredTermsOfExistingPods: bool = False


class Requirement(Model):
    key: str
    operator: Literal["In", "NotIn", "Exists", "DoesNotExist", "Gt", "Lt"]
    values: list[str] = []


class Term(Model):
    matchExpressions: list[Requirement] = []
    matchFields: list[Requirement] = []


class Selector(Model):
    nodeSelectorTerms: Annotated[list[Term], Field(min_length=1)]


class Preference(Model):
    weight: Weight
    preference: Term


class Affinity(Model):
    requiredDuringSchedulingIgnoredDuringExecution: Selector | None = None
    preferredDuringSchedulingIgnoredDuringExecution: list[Preference] = []


class NodeAffinityArguments(_Arguments):
    addedAffinity: Affinity | None = None


class BalancedArguments(_Arguments):
    resources: list[Resource] = _CPU_AND_MEMORY

    @model_validator(mode="after")
    def _validate_resources(self) -> Self:
        if sorted(self.resources, key=lambda resource: resource.name) != _CPU_AND_MEMORY:
            raise ValueError("only cpu and memory are balanced, with weight 1")
        return self


class PreemptionArguments(_Arguments):
    minCandidateNodesPercentage: Literal[10] = 10
    minCandidateNodesAbsolute: Literal[100] = 100


class VolumeBindingArguments(_Arguments):
    bindTimeoutSeconds: Literal[600] = 600
    shape: list[Point] = []

    @model_validator(mode="after")
    def _refuse_shape(self) -> Self:
        if self.shape:
            raise ValueError(f"shape is not supported: {upstream.limit('StorageCapacityScoring')}")
        return self


#: All plugins that take arguments.
ARGUMENTS: dict[str, type[_Arguments]] = {
    "NodeResourcesFit": FitArguments,
    "PodTopologySpread": SpreadArguments,
    "InterPodAffinity": InterPodAffinityArguments,
    "NodeAffinity": NodeAffinityArguments,
    "NodeResourcesBalancedAllocation": BalancedArguments,
    "DefaultPreemption": PreemptionArguments,
    "VolumeBinding": VolumeBindingArguments,
}
