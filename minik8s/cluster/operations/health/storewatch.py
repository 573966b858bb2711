"""Diagnoses the store while ``up`` waits. It reads nothing until a member keeps crashing or the start stalls."""

import asyncio

from minik8s.cluster import ClusterError
from minik8s.cluster.deadline import Deadline
from minik8s.cluster.operations.store import repair
from minik8s.cluster.progress import Progress
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec

#: Seconds without progress after which the stored objects are examined.
_STALL = 5.0


class _Diagnosis(ClusterError):
    """An error that already says what is damaged."""


class StoreWatch:
    """Watches one start. ``damaged`` holds the members without which it goes on."""

    def __init__(self, spec: Spec, home: Home, progress: Progress) -> None:
        self.damaged: set[str] = set()
        self._spec = spec
        self._home = home
        self._progress = progress
        self._unexamined = set(spec.members)

    async def is_dispensable(self, process: str) -> bool:
        """Return whether a process that keeps crashing is a damaged member, without which the start can go on.

        Raises ClusterError if the other members are no quorum.
        """
        if process in self._unexamined:
            self._unexamined.remove(process)
            await self._examine(process)
        return process in self.damaged

    async def _examine(self, member: str) -> None:
        reason = await asyncio.to_thread(repair.damage_of, self._home, member)
        if not reason:
            return
        tolerated_failures = (len(self._spec.members) - 1) // 2
        if len(self.damaged) >= tolerated_failures:
            report = await asyncio.to_thread(repair.examine, self._home)
            raise _Diagnosis("\n".join(repair.problems(self._home, report)))
        self._progress.note(repair.describe_damage(self._home, member, reason))
        self.damaged.add(member)

    async def fail_on_corrupt_object(self, deadline: Deadline) -> None:
        """Raise ClusterError if the start stalls and an object is corrupt. Otherwise wait until cancelled."""
        while deadline.stalled < _STALL:
            await asyncio.sleep(_STALL - deadline.stalled)
        is_large = bool(self._spec.hollow_nodes)  # it stalls often, and takes long to read
        if not is_large and (problems := await self._corrupt_objects()):
            raise _Diagnosis(problems)
        await asyncio.Event().wait()

    async def explained(self, error: ClusterError) -> ClusterError:
        """Return the error of a failed start, with the corrupt objects that may have caused it."""
        problems = "" if isinstance(error, _Diagnosis) else await self._corrupt_objects()
        return ClusterError(f"{error}\n{problems}") if problems else error

    async def _corrupt_objects(self) -> str:
        return "\n".join(await repair.corrupt_objects(self._home, self._spec))
