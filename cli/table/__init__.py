"""Every command of ``mk8s`` with its flags: the one table that the parser, the help and the completion read.

A new command is a row here and a function somewhere; nothing else has to know it.
"""

from minik8s.cli.table import basic, cluster, create, deploy, images, settings, troubleshooting
from minik8s.cli.table.row import CONNECTION, Command

#: Heading of the help -> its commands. ``rollout undo`` belongs to ``rollout``, which is a row too.
GROUPS: dict[str, tuple[Command, ...]] = {
    "The cluster": (*cluster.LOCAL, *images.IMAGES),
    "Basic Commands (Beginner)": create.BEGINNER,
    "Basic Commands (Intermediate)": basic.INTERMEDIATE,
    "Deploy Commands": deploy.DEPLOY,
    "Cluster Management Commands": cluster.MANAGEMENT,
    "Troubleshooting and Debugging Commands": troubleshooting.TROUBLESHOOTING,
    "Advanced Commands": deploy.ADVANCED,
    "Settings Commands": settings.SETTINGS,
    "Other Commands": settings.OTHER,
}

COMMANDS: dict[str, Command] = {command.name: command for group in GROUPS.values() for command in group}

#: Other names that kubectl takes as well.
ALIASES = {
    "create ns": "create namespace",
    "create deploy": "create deployment",
    "create cm": "create configmap",
    "create svc": "create service",
    "create sa": "create serviceaccount",
    "create cj": "create cronjob",
    "create ing": "create ingress",
    "create pc": "create priorityclass",
    "create pdb": "create poddisruptionbudget",
    "create resourcequota": "create quota",
    "config use": "config use-context",
    "set sa": "set serviceaccount",
    "top no": "top node",
    "top nodes": "top node",
    "top po": "top pod",
    "top pods": "top pod",
}


def below(name: str) -> list[Command]:
    """The subcommands of a command."""
    return [command for command in COMMANDS.values() if command.name.rpartition(" ")[0] == name]


__all__ = ["ALIASES", "COMMANDS", "CONNECTION", "GROUPS", "Command", "below"]
