"""Finds the requests that the setup's roles do not allow, and tries whether the operator copes with their refusal."""

from collections import defaultdict
from collections.abc import Collection, Iterator

from minik8s.operatorcheck.baseline import Difference
from minik8s.operatorcheck.harm import worst_first
from minik8s.operatorcheck.rbac import Account, Permission
from minik8s.operatorcheck.report import Finding
from minik8s.operatorcheck.testbed import Pool
from minik8s.operatorcheck.trial import Expectation, Trial

_READS = ("get", "list", "watch")


class PermissionCheck:
    """Compares used permissions with those of ``account``. Permissions here have no ``name``."""

    def __init__(self, pool: Pool, account: Account) -> None:
        self._pool = pool
        self._account = account
        self._reviewed: set[Permission] = set()
        self._missing: set[Permission] = set()
        self._tolerated: set[Permission] = set()
        self._undecided: set[Permission] = set()
        self._harm: list[Difference] = []

    async def review(self, used: Collection[Permission]) -> None:
        """Ask the API server about the permissions that are new."""
        new = set(used) - self._reviewed
        if not new:
            return
        async with self._pool.testbed() as bed:
            reviews = bed.observer.client.resource("authorization.k8s.io/v1", "subjectaccessreviews")

            async def is_allowed(needed: Permission) -> bool:
                subject = {"user": self._account.user, "groups": [*self._account.groups, "system:authenticated"]}
                review = await reviews.create({"spec": {**subject, "resourceAttributes": needed.attributes()}})
                return bool(review["status"]["allowed"])

            for unnamed in sorted({needed._replace(name="") for needed in new}):
                named = [needed for needed in new if needed._replace(name="") == unnamed]
                if not await is_allowed(unnamed) and not all([await is_allowed(needed) for needed in named]):
                    self._missing.add(unnamed)
        self._reviewed |= new

    async def try_refusals(self, used: Collection[Permission], expectation: Expectation, timeout: float) -> None:
        """Run the steps with the missing permissions refused. If all ends well, the operator expects those refusals.

        That includes those that it no longer meets, such as that of a watch after a refused list. A Pod has met them in
        every run, so there is nothing to compare with, and only reads count as tolerated.
        """
        await self.review(used)
        missing = frozenset(self._missing)
        if not self._pool.plan.command:
            self._tolerated = {needed for needed in missing if needed.verb in _READS}
        elif missing:
            self._undecided = set(missing)
            differences = await self._pool.run(lambda bed: Trial(bed, expectation).refuse(missing, timeout))
            self._undecided = set()
            self._harm = worst_first(differences)
            self._tolerated = set() if self._harm else set(missing)

    def findings(self) -> Iterator[Finding]:
        explanation = f"The setup's roles do not allow {self._account.user} these requests, which the operator made."
        # Event recorders drop what they cannot write.
        tolerated = self._tolerated | {each for each in self._missing if each.resource == "events"}
        if needed := self._missing - tolerated - self._undecided:
            harm = f" When they are refused, {self._harm[0].text}." if self._harm else ""
            identities = sorted({f"rbac-missing:{permission}".replace(" ", ":") for permission in needed})
            summary = "The operator lacks permissions"
            yield Finding("rbac-missing", summary, explanation + harm, _lines(needed), identities=identities)
        if refused := tolerated | self._undecided:
            if self._undecided:
                explanation += " There was no time to try whether it does its work without them."
            else:
                explanation += " It does its work although they are refused."
            yield Finding("rbac-refused", "Requests that are refused", explanation, _lines(refused), is_warning=True)


def _lines(permissions: Collection[Permission]) -> list[str]:
    places = defaultdict(list)
    for permission in sorted(permissions):
        places[str(permission)].append(permission.namespace or "the whole cluster")
    return [f"{permission} in {', '.join(namespaces)}" for permission, namespaces in places.items()]
