"""The command table: every ``mk8s`` command with its flags and help, read by the parser, help and completion.

To add a command, add a row here, and its function. :mod:`cli.options.commands` derives its options' type from the row.
"""

from minik8s.cli.flags import flags_of
from minik8s.cli.table import (
    basic,
    cluster,
    create,
    dashboard,
    deploy,
    diagnosis,
    federation,
    images,
    kuberc,
    learn,
    scenario,
    settings,
    simulation,
    tracing,
    troubleshooting,
)
from minik8s.cli.table.row import CONNECTION, Command

#: Heading in the help -> its commands. A parent such as ``rollout`` has a row of its own.
GROUPS: dict[str, tuple[Command, ...]] = {
    "Local clusters": (*cluster.LOCAL, *learn.LEARN, *images.IMAGES, *dashboard.DASHBOARD, *diagnosis.FAULTS),
    "Creating objects": create.BEGINNER,
    "Reading, editing and deleting objects": basic.INTERMEDIATE,
    "Rollouts and scaling": deploy.DEPLOY,
    "Nodes, certificates and resource usage": cluster.MANAGEMENT,
    "Inspecting workloads and access": (*diagnosis.WHY, *tracing.TRACING, *troubleshooting.TROUBLESHOOTING),
    "Manifests and patches": deploy.ADVANCED,
    "Labels, annotations and completion": settings.SETTINGS,
    "API discovery and client configuration": (*settings.OTHER, *kuberc.KUBERC),
    "Federation": federation.FEDERATION,
    "Scenarios": (*scenario.SCENARIO, *simulation.SIMULATION),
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


def subcommands_of(name: str) -> list[Command]:
    """Return the direct subcommands of the named command."""
    return [command for command in COMMANDS.values() if command.name.rpartition(" ")[0] == name]


__all__ = ["ALIASES", "COMMANDS", "CONNECTION", "GROUPS", "Command", "find", "subcommands_of"]


def find(arguments: list[str]) -> tuple[str, list[str]]:
    """Split a command line into the command's name and the remaining arguments.

    ``-n shop rollout undo x`` gives ``rollout undo`` and ``-n shop x``. The name is empty if no command is
    recognized; an unknown word stays among the arguments.
    """
    name = ""
    others = list[str]()
    rest = iter(arguments)
    for word in rest:
        longer = f"{name} {word}".lstrip()
        longer = ALIASES.get(longer, longer)
        if longer in COMMANDS:
            name = longer
        elif word.startswith("-") and word != "--":
            others.append(word)
            value = next(rest, None) if _takes_value(word) else None
            if value is not None:
                others.append(value)
        else:
            return name, [*others, word, *rest]
    return name, others


def _takes_value(word: str) -> bool:
    """Return whether this flag takes the next word as its value. Only global flags may precede the command."""
    return any(word in (f"--{f.name}", f"-{f.short}") and not f.alone for f in flags_of(CONNECTION))
