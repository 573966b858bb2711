"""The strategy of Leases, which carry node heartbeats and leader election."""

from math import inf
from typing import override

from minik8s.api.validation.objectmeta import NON_NEGATIVE
from minik8s.api.validation.rules import Field, Table
from minik8s.apimachinery import v1
from minik8s.apimachinery.table import Column, at
from minik8s.apiserver.registry.strategy import AGE, NAME, Strategy

_SPEC = Table(
    Field("leaseDurationSeconds", within=(1, inf), why="must be greater than 0"),
    Field("leaseTransitions", within=(0, inf), why=NON_NEGATIVE),
)


class LeaseStrategy(Strategy[v1.Lease]):
    allow_create_on_update = True
    # An update without a resourceVersion could take the lease from its current holder.
    allow_unconditional_update = False
    columns = (
        NAME,
        Column("Holder", at("spec.holderIdentity"), description="The current holder of the lease."),
        AGE,
    )

    @override
    def default(self, obj: v1.Lease) -> None:
        obj.setdefault("spec", {})

    table = Table(Field("spec", rule=_SPEC))
