"""The program with which the supervisor saves a scheduled snapshot. Its argument is the cluster's directory."""

import sys

from minik8s.cluster import ClusterError
from minik8s.cluster.operations.store import repair, snapshots
from minik8s.cluster.processes import snapshotschedule
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.util.host import diskspace


def save(home: Home, snapshot: snapshots.Snapshot) -> None:
    """Save a snapshot if the disk has room, and only then delete the oldest ones. Raises ClusterError."""
    for partial in home.path.glob("snapshots/.scheduled-*Z.json.*"):  # after a power cut
        partial.unlink()
    size = sum(len(key) + len(value) for key, value in snapshot.items()) * 3 // 2  # as base64 in JSON
    if shortage := diskspace.shortage(home.path / "snapshots", size):
        raise ClusterError(shortage)
    snapshots.save(home, snapshotschedule.next_name(home), snapshot)
    for file in list(snapshotschedule.taken(home).values())[: -snapshotschedule.retention(Spec.load(home), home)]:
        file.unlink()


if __name__ == "__main__":
    try:
        save(Home.at(sys.argv[1]), repair.take_snapshot(Home.at(sys.argv[1])))
    except (ClusterError, OSError) as error:
        sys.exit(str(error))
