"""What an operation may ask where an orchestrator runs the components in containers, and keeps their data in volumes.

:mod:`.placement` finds these objects. A cluster that runs directly on this machine has none of them.
"""

from abc import ABC, abstractmethod
from pathlib import Path
from typing import TYPE_CHECKING, Any

from minik8s.cluster.planning.options import UpOptions
from minik8s.cluster.progress import Progress
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec

if TYPE_CHECKING:
    from minik8s.cluster.planning.config.schema import Cluster


class Orchestrator(ABC):
    """Decides what kind of cluster a request gives, before that has a provider."""

    #: Its name in a sentence.
    title: str
    #: The value of ``--provider`` that selects it.
    provider: str

    @abstractmethod
    def is_possible(self, options: UpOptions) -> bool:
        """Return whether it is installed, can run such a cluster, and can reach its engine."""

    @abstractmethod
    def desired_spec(self, options: UpOptions, home: Home, stored: Spec | None) -> Spec:
        """Return ``stored`` with the options, or a new spec. Raises ClusterError for what it cannot run."""

    @abstractmethod
    def configure(
        self, options: UpOptions, config: Cluster, folder: Path, *, has_image: bool
    ) -> tuple[UpOptions, list[str]]:
        """Return ``options`` filled in from the cluster file in ``folder``, and notes on what works differently.

        Raises ClusterError for what it cannot run. ``has_image`` says that the user has chosen a node image.
        """

    @abstractmethod
    def restore(self, file: Path, shape: dict[str, Any], home: Home, progress: Progress, *, replace: bool) -> Restore:
        """Return the restore of a backup, whose header has this ``shape`` from :meth:`Volumes.backup_header`."""

    @abstractmethod
    def volumes(self, home: Home) -> Volumes:
        """Return the volumes that make up ``home``. Call beside them."""


class Edits(ABC):
    """The components whose flags in the orchestrator's files are not those with which they run."""

    #: Whether ``up`` restarts them. If not, the user does, with the orchestrator.
    are_applied_by_up: bool

    @abstractmethod
    def require_tools(self) -> None:
        """Raise ClusterError unless this process can build an image and replace containers."""

    @abstractmethod
    def find(self) -> bool:
        """Read the files, and return whether they have edits that are not yet known to work. Call this first."""

    @property
    @abstractmethod
    def components(self) -> set[str]:
        """Their names."""

    @property
    @abstractmethod
    def description(self) -> str:
        """What :meth:`apply` does, in the words of a dry run."""

    @property
    @abstractmethod
    def can_go_back(self) -> bool:
        """Whether the previous flags are still safe once the new ones have been used."""

    @abstractmethod
    def validate(self) -> None:
        """Raise ClusterError if a component would refuse its new flags. Restart none."""

    @abstractmethod
    def apply(self) -> None:
        """Restart them with the new flags, without waiting for them."""

    @abstractmethod
    def go_back(self) -> None:
        """Restart them with the flags that last worked. The files keep the user's edits."""


class Restore(ABC):
    """One restore of a backup, as seen from outside the volumes. It repeats the command beside them."""

    #: The spec and the options of the cluster that must be created first; None if there is one.
    new_cluster: tuple[Spec, UpOptions] | None

    @abstractmethod
    def create(self) -> None:
        """Give the :attr:`new_cluster` its directory, ports and image."""

    @abstractmethod
    def check(self, *, dry_run: bool) -> None:
        """Raise ClusterError if :meth:`run` would fail. A ``dry_run`` also tries the backup's contents."""

    @abstractmethod
    def run(self) -> None:
        """Restore the backup. The command beside the volumes has its own journal, and undoes its own phases."""


class Volumes(ABC):
    """A cluster's volumes, for a process in which they make up the cluster's directory."""

    #: Says how to restore a backup beside this cluster.
    other_place: str

    @abstractmethod
    def backup_header(self) -> tuple[dict[str, Any], str]:
        """Return the fields from which a restore can create such volumes, and a note on what a backup lacks."""

    @abstractmethod
    def original(self, header: dict[str, Any]) -> str:
        """Name the cluster that saved a backup with this ``header``, if that may be another one that still exists."""

    @abstractmethod
    def has_data(self) -> bool:
        """Return whether the cluster has ever run."""

    @abstractmethod
    def release(self) -> None:
        """Stop the components that use the volumes."""

    @abstractmethod
    def move_in(self, staged: Home, aside: Path) -> str:
        """Take the keys and files of ``staged``, and put the previous ones ``aside``. Describe where that is."""
