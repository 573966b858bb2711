"""The record of an operation that has begun to change a cluster and has not finished."""

import contextlib
from pathlib import Path
from typing import Any

import orjson

from minik8s.cluster.operations.workflow import baselines
from minik8s.cluster.state.home import Home
from minik8s.util.host import statefile

#: While a cluster has the record of this operation, it has not been replaced, so ``up`` abandons the operation.
RESTORE_BACKUP = "restore-backup"
UP = "up"
#: What ``up`` does before its own list of phases, or for the phase of another operation.
UP_PART = "up-part"
UPGRADE = "upgrade"
JOIN = "join"
#: The names under which earlier releases record an operation.
_FORMER_NAMES = {UP: "flags"}  # stored by <= 0.5.0


class Journal:
    """One operation's record. ``command`` is what finishes the operation.

    ``facts`` are what its checks saw before the first change, in JSON. A repetition starts with the earlier attempt's.
    Unless it is ``durable`` or has facts, the record costs no fsync, and a power cut may lose it. A baseline that
    is still among the facts when they go is not verified, and is kept for later operations.
    """

    def __init__(self, home: Home, operation: str, command: str, *, durable: bool = True) -> None:
        self._durable = durable
        self.home = home
        self.command = command
        self._file = home.journal(operation)
        self._former_file = home.journal(_FORMER_NAMES[operation]) if operation in _FORMER_NAMES else None
        self._earlier = (self._former_file and _read(self._former_file)) or _read(self._file)
        self.facts: dict[str, Any] = dict(self._earlier.get("facts", {}))

    @property
    def is_unfinished(self) -> bool:
        """Whether an earlier attempt left its record."""
        return bool(self._earlier)

    def begin(self, phase: str) -> None:
        """Record that a phase is about to run. A cluster that has no directory at the moment gets no record."""
        if self._file.parent.is_dir():
            self._durable = self._durable or any(self.facts.values())
            record = {"command": self.command, "phase": phase, "facts": self.facts}
            statefile.write(self._file, orjson.dumps(record), durable=self._durable)
            self._remove(self._former_file)

    def mark_verified(self, fact: str) -> None:
        """Forget a baseline whose workloads have returned."""
        self.facts.pop(fact, None)

    def require_arguments(self, arguments: str) -> None:
        """Say what a repetition needs besides the plain command."""
        self.command += f" {arguments}"

    def commit(self, phase: str) -> None:
        """Forget the facts from before the first change, so that no repetition goes back there from this phase."""
        baselines.keep_among(self.home, self.facts)
        self.facts.clear()
        self.begin(phase)

    def finish(self, moved_to: Home | None = None) -> None:
        """Remove the record. ``moved_to`` is where the cluster's directory is, if it has moved."""
        baselines.keep_among(moved_to or self.home, self.facts)
        self._remove(self._former_file)
        self._remove(moved_to.run / self._file.name if moved_to else self._file)

    def _remove(self, file: Path | None) -> None:
        if file and file.exists():
            file.unlink()
            if self._durable:
                statefile.sync(file.parent)

    def revert(self) -> None:
        """Forget this attempt, which was undone. An earlier one is still unfinished."""
        if self._earlier and self._file.parent.is_dir():
            baselines.keep_among(self.home, self.facts)
            statefile.write(self._file, orjson.dumps(self._earlier))
        else:
            self.finish()


def journal_of_up(home: Home) -> Journal:
    return Journal(home, UP, f"mk8s up --name {home.name}", durable=False)


def journal_of_up_part(home: Home) -> Journal:
    return Journal(home, UP_PART, f"mk8s up --name {home.name}", durable=False)


def supersede(home: Home, operation: str) -> bool:
    """End an unfinished operation for which the caller has left nothing to do. Return whether there was one."""
    journal = Journal(home, operation, "")
    journal.finish()
    return journal.is_unfinished


def unfinished(home: Home) -> list[str]:
    """Describe each operation that must be repeated or abandoned."""
    problems = []
    for operation, file in home.journals().items():
        if not (record := _read(file)):
            continue
        advice = f"repeat it: {record['command']}"
        if operation == RESTORE_BACKUP:
            advice = f"keep the cluster as it is with mk8s up --name {home.name}, or {advice}"
        problems.append(f"an operation has not got past its phase {record['phase']}; unless it still runs, {advice}")
    return problems


def _read(file: Path) -> dict[str, Any]:
    with contextlib.suppress(FileNotFoundError, NotADirectoryError, ValueError, TypeError):
        return dict(orjson.loads(file.read_bytes()))
    return {}
