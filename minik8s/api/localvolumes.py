"""Where a volume of the class ``standard`` is. The provisioner, the kubelets, backups and restores all ask here.

Such a volume is one directory, ``local-volumes/NAME`` in the root directory of one node, and its PersistentVolume says
which node that is. The path in the PersistentVolume is only for display: it may be that of the cluster from which this
one was copied. For example, a ``ReadWriteMany`` volume whose first pod ran on node-1 stays in
``nodes/node-1/local-volumes/``, and the pods of node-2 mount it from there. So the node that has a volume says nothing
about which nodes write to it.
"""

from collections.abc import Container
from pathlib import Path, PurePosixPath

from minik8s.api.volumes import PROVISIONED_BY
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object

PROVISIONER = "minik8s.io/local"
#: In a node's root directory, the folder of its volumes.
FOLDER = "local-volumes"
#: Beside it, an empty file for each volume that was deleted with its claim, which tells it from one that was lost.
TOMBSTONES = "deleted-volumes"


def directory(node_root: Path, name: str) -> Path:
    return node_root / FOLDER / name


def is_provisioned(volume: Object) -> bool:
    return meta.annotations(volume).get(PROVISIONED_BY) == PROVISIONER


def node_of(volume: Object, nodes: Container[str]) -> str:
    """Return which of ``nodes`` has a PersistentVolume's directory; empty if none, or if it is not one of ours.

    The first term of the node affinity has the node's hostname label. If the user chose that label, the path tells.
    """
    if not is_provisioned(volume):
        return ""
    spec = volume["spec"]
    terms = ((spec.get("nodeAffinity") or {}).get("required") or {}).get("nodeSelectorTerms") or [{}]
    hostnames = [name for each in terms[0].get("matchExpressions") or () for name in each.get("values") or ()]
    root = PurePosixPath((spec.get("local") or {}).get("path", "")).parent.parent
    return next((name for name in (*hostnames, root.name) if name in nodes), "")
