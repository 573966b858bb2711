"""The strategies of FlowSchemas and PriorityLevelConfigurations. Upstream: ``pkg/registry/flowcontrol``."""

from collections.abc import Sequence
from typing import override

from minik8s.api.validation.flow_rules import validate_flow_schema, validate_flow_status, validate_priority_level
from minik8s.api.validation.objectmeta import keep_for_status
from minik8s.apimachinery import v1
from minik8s.apimachinery.errors import FieldError
from minik8s.apimachinery.table import Cell, Column, at
from minik8s.apiserver.registry.strategy import AGE, NAME, Strategy

_DEFAULT_PRECEDENCE = 1000
_DEFAULT_SHARES = 30
_DEFAULT_QUEUING: v1.QueuingConfiguration = {"queues": 64, "handSize": 8, "queueLengthLimit": 50}


def _dangling_cell(conditions: Sequence[v1.Condition]) -> str:
    return next((c.get("status", "") for c in conditions if c.get("type") == "Dangling"), "?")


class FlowSchemaStrategy(Strategy[v1.FlowSchema]):
    has_status = True
    has_generation = True
    columns = (
        NAME,
        Column(
            "PriorityLevel",
            at("spec.priorityLevelConfiguration.name"),
            description="The priority level for matching requests.",
        ),
        Column(
            "MatchingPrecedence",
            at("spec.matchingPrecedence", 0),
            "integer",
            description="The order of matching; lower comes first.",
        ),
        Column(
            "DistinguisherMethod",
            at("spec.distinguisherMethod.type", "<none>"),
            description="How requests are divided into flows.",
        ),
        AGE,
        Column(
            "MissingPL",
            at("status.conditions", (), _dangling_cell),
            description="Whether the priority level is missing.",
        ),
    )

    @override
    def default(self, obj: v1.FlowSchema) -> None:
        spec = obj.setdefault("spec", {})
        if not spec.get("matchingPrecedence"):
            spec["matchingPrecedence"] = _DEFAULT_PRECEDENCE

    @override
    def prepare_for_status_update(self, new: v1.FlowSchema, old: v1.FlowSchema) -> None:
        super().prepare_for_status_update(new, old)
        keep_for_status(new["metadata"], old["metadata"], reset_uid=True)

    @override
    def rules(self, obj: v1.FlowSchema) -> list[FieldError]:
        errors = validate_flow_schema(obj["spec"], obj["metadata"].get("name", ""), "spec")
        return errors + validate_flow_status(obj)

    @override
    def status_rules(self, new: v1.FlowSchema, old: v1.FlowSchema) -> list[FieldError]:
        return validate_flow_status(new)


def _shares_cell(obj: v1.PriorityLevelConfiguration, now: float) -> int | str:
    spec = obj.get("spec") or {}
    for kind in ("limited", "exempt"):
        level = spec.get(kind) or {}
        if "nominalConcurrencyShares" in level:
            return level["nominalConcurrencyShares"]
    return "<none>"


def _queuing_cell(field: str) -> Cell:
    return at("spec.limited.limitResponse.queuing", {}, lambda queuing: queuing.get(field, "<none>"))


class PriorityLevelStrategy(Strategy[v1.PriorityLevelConfiguration]):
    has_status = True
    has_generation = True
    columns = (
        NAME,
        Column("Type", at("spec.type"), description="Limited or Exempt."),
        Column("NominalConcurrencyShares", _shares_cell, description="The level's share of the server's concurrency."),
        Column("Queues", _queuing_cell("queues"), description="The number of queues."),
        Column("HandSize", _queuing_cell("handSize"), description="How many queues one flow can use."),
        Column("QueueLengthLimit", _queuing_cell("queueLengthLimit"), description="The most requests in one queue."),
        AGE,
    )

    @override
    def default(self, obj: v1.PriorityLevelConfiguration) -> None:
        spec = obj.setdefault("spec", {})
        if spec.get("type") == "Exempt":
            exempt = spec.setdefault("exempt", {})
            exempt.setdefault("nominalConcurrencyShares", 0)
            exempt.setdefault("lendablePercent", 0)
        if "limited" in spec:
            spec["limited"].setdefault("nominalConcurrencyShares", _DEFAULT_SHARES)
            spec["limited"].setdefault("lendablePercent", 0)
            queuing = (spec["limited"].get("limitResponse") or {}).get("queuing")
            if queuing is not None:
                for field in ("queues", "handSize", "queueLengthLimit"):
                    if not queuing.get(field):
                        queuing[field] = _DEFAULT_QUEUING[field]

    @override
    def prepare_for_status_update(self, new: v1.PriorityLevelConfiguration, old: v1.PriorityLevelConfiguration) -> None:
        super().prepare_for_status_update(new, old)
        keep_for_status(new["metadata"], old["metadata"], reset_uid=True)

    @override
    def rules(self, obj: v1.PriorityLevelConfiguration) -> list[FieldError]:
        errors = validate_priority_level(obj["spec"], obj["metadata"].get("name", ""), "spec")
        return errors + validate_flow_status(obj)

    @override
    def status_rules(self, new: v1.PriorityLevelConfiguration, old: v1.PriorityLevelConfiguration) -> list[FieldError]:
        return validate_flow_status(new)
