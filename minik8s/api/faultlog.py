"""The log of the faults that an API server has injected, and the reports that are made from it."""

from collections import Counter
from collections.abc import Sequence
from typing import NamedTuple, override

from minik8s.util.formats.printable import printable

#: How many of the latest faults a report lists.
_SHOWN = 60


class InjectedFault(NamedTuple):
    """One fault in the log: when, for which client and request or event, and ``what`` the client saw."""

    seconds: float
    fault: str
    client: str
    verb: str
    kind: str
    namespace: str
    name: str
    what: str

    @override
    def __str__(self) -> str:
        target = "/".join(filter(None, (self.namespace, self.name)))
        text = f"{self.seconds:7.2f} s  {self.fault:8} {self.client}: {self.verb} {self.kind} {target}: {self.what}"
        return printable(text)  # the client chooses its User-Agent


def summarize(faults: Sequence[InjectedFault], total: int, seed: int) -> str:
    """Return how many faults of each kind struck each client. ``faults`` are the last of ``total``."""
    if not total:
        return f"no fault was injected with seed {seed}"
    lines = [f"{total} {'fault was' if total == 1 else 'faults were'} injected with seed {seed}"]
    if total > len(faults):
        lines[0] += f"; of the last {len(faults)}"
    for client in sorted({fault.client for fault in faults}):
        counts = Counter(fault.fault for fault in faults if fault.client == client)
        lines.append(f"  {printable(client)}: {', '.join(f'{count} {kind}' for kind, count in counts.most_common())}")
    return "\n".join(lines)


def describe(faults: Sequence[InjectedFault], seed: int | None, command: str) -> str:
    """Return the report for a failure: the seed, the latest faults, and the command that repeats the run."""
    lines = [f"{len(faults)} faults were injected" + ("" if seed is None else f" with seed {seed}")]
    if len(faults) > _SHOWN:
        lines[0] += f"; the last {_SHOWN}"
    return "\n".join([*lines, *map(str, faults[-_SHOWN:]), f"To repeat: {command}"])
