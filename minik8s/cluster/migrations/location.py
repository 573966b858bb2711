"""A directory of 0.1.0 may not record where its cluster last ran, and so may have been moved without a trace."""

from minik8s.cluster.progress import Progress
from minik8s.cluster.state import inventory, origin
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Joined


def is_needed(home: Home, stored: Spec | None) -> bool:
    return stored is not None and not (home.path / origin.LOCATION).exists() and not origin.former(home.path)


def run(home: Home, stored: Spec | None, progress: Progress) -> None:
    """Give ``stored`` the directory's name, and have the start compare the volumes' stored paths with this place."""
    assert stored is not None
    if stored.name != home.name:
        stored.name = home.name
        stored.save(home)
    has_volumes = any(home.path.glob("nodes/*/local-volumes/*"))
    if has_volumes and not home.processes_recorded() and not isinstance(stored.role, Joined):
        inventory.begin_relocation(home)
