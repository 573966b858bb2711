"""Checks that a new encryption configuration can read the stored objects. Few starts need these slow imports."""

from minik8s.cluster import ClusterError
from minik8s.cluster.machines import sharedsettings
from minik8s.cluster.operations.rewrites import localize
from minik8s.cluster.operations.store import storevalues
from minik8s.cluster.progress import Progress
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec


def require_readable(spec: Spec, home: Home, progress: Progress) -> None:
    try:
        values = storevalues.stored_values(home, spec)
    except sharedsettings.StoreUnavailable as error:
        progress.note(f"not checked whether the encryption keys can read the stored objects: {error}")
        return
    if keys := localize.unreadable(values, spec, home):
        raise ClusterError(
            f"the new encryption configuration cannot read {len(keys)} of the stored objects, such as {keys[0]}, so "
            "it was not applied. Put the previous key, or the provider identity, back as the last one before anything "
            "restarts. Run up again, and rewrite the objects: mk8s get secrets -A -o json | mk8s replace -f -\n"
            f"If the key is lost for good: mk8s store delete {keys[0]} --name {home.name}"
        )
