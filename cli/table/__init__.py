"""The command table: every ``mk8s`` command with its flags and help, read by the parser, help and completion.

To add a command, add a row here, its flag types in :mod:`cli.options`, and its function.
"""

from minik8s.cli.table import basic, cluster, create, deploy, images, settings, troubleshooting
from minik8s.cli.table.row import CONNECTION, Command

#: Heading in the help -> its commands. A parent such as ``rollout`` has a row of its own.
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

#: Command aliases, the same as kubectl's.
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
    """Return the direct subcommands of the named command."""
    return [command for command in COMMANDS.values() if command.name.rpartition(" ")[0] == name]


__all__ = ["ALIASES", "COMMANDS", "CONNECTION", "GROUPS", "Command", "below"]
