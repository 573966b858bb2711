"""The scheduler's flags, with upstream's names."""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any

from minik8s.componentbase.flags import flag, parse
from minik8s.componentbase.options import SECURE_PORT, Connecting, LeaderElection, Logging, SecureServing

if TYPE_CHECKING:
    from minik8s.scheduler.configuration.schema import Configuration


@dataclass(frozen=True, kw_only=True)
class Options(Connecting, LeaderElection, SecureServing, Logging):
    leader_elect_resource_name: str = flag("kube-scheduler", "name of the Lease")
    secure_port: int = flag(10259, SECURE_PORT)
    #: Profiles, extenders and back-offs, where ``--config`` names a KubeSchedulerConfiguration.
    configuration: Configuration | None = field(default=None)


def read(argv: Sequence[str] | None = None) -> Options:
    configurations: list[Configuration] = []

    def load_configuration(document: dict[str, Any]) -> dict[str, Any]:
        from minik8s.scheduler.configuration import loader  # noqa: PLC0415

        configurations.append(loader.read(document))
        return loader.flags(document)

    description = "Assigns pending pods to nodes."
    options = parse(Options, argv, "scheduler", description, kinds={"KubeSchedulerConfiguration": load_configuration})
    return replace(options, configuration=configurations[0]) if configurations else options
