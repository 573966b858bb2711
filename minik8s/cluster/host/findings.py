"""What the host checks share: their input, their result, and the advice that several of them give."""

import os
from pathlib import Path
from typing import NamedTuple

from minik8s.cluster.host import remedies
from minik8s.cluster.host.remedies import Command
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec

RESTART = "for each running cluster: mk8s down --name NAME --keep-boot && mk8s up --name NAME"
UNKNOWN = "none, because the cause is unknown"


class Finding(NamedTuple):
    """A failed host check.

    - ``condition`` says what is wrong.
    - ``lost`` says which features do not work as a result.
    - ``fix`` is the command or action that fixes it.
    - ``fatal`` makes ``up`` refuse to start.
    - ``commands`` are what ``doctor --fix`` runs as root. They are the ``fix`` unless that is given.
    - ``then`` is the step that follows the fix.
    - ``brief`` stands for the finding in a plain user's one line of warning, and in the summary of ``doctor``.
    - ``is_told_by_pods`` keeps ``up`` silent, because a pod that is affected gets an event, and most are not.
    """

    condition: str
    lost: str = ""
    fix: str = ""
    fatal: bool = False
    commands: tuple[Command, ...] = ()
    then: str = ""
    brief: str = ""
    is_told_by_pods: bool = False

    @property
    def summary(self) -> str:
        return self.brief or self.lines()[0]

    def lines(self) -> list[str]:
        first = f"{self.condition}: {self.lost}" if self.lost else self.condition
        steps = {"fix": self.fix or remedies.shown(self.commands), "then": self.then}
        return [first, *(line for label, step in steps.items() if step for line in f"  {label}: {step}".splitlines())]


class Host(NamedTuple):
    """The input of the host checks.

    - ``spec`` is the cluster to start.
    - ``why_not`` is the reason why its nodes cannot have network namespaces, or empty if they can.
    - ``accept_less`` makes missing isolation a warning instead of an error. It is set if the user chose the runtime
      or the cluster already has nodes.
    - ``home`` is the cluster's directory, if it has one yet.
    - ``is_thorough`` adds the trials that would delay a start.
    """

    spec: Spec
    why_not: str = ""
    accept_less: bool = False
    home: Home | None = None
    is_thorough: bool = False

    @property
    def has_nodes(self) -> bool:
        return bool(self.spec.node_names)

    @property
    def native(self) -> bool:
        return self.has_nodes and self.spec.runtime == "native"


def has_flag(path: str | Path, mount_flag: int) -> bool:
    return bool(os.statvfs(path).f_flag & mount_flag)
