"""The revision history of workloads. Upstream: ``kubectl/pkg/polymorphichelpers``."""

from minik8s.apimachinery.meta import Object
from minik8s.cli.util.session import Session

REVISION = "deployment.kubernetes.io/revision"


async def revisions(session: Session, obj: Object) -> dict[int, Object]:
    """Map each revision number of a workload to its ReplicaSet or ControllerRevision, oldest first."""
    plural = "replicasets" if obj["kind"] == "Deployment" else "controllerrevisions"
    listed = await session.client.resource("apps/v1", plural).list(obj["metadata"]["namespace"])
    uid = obj["metadata"]["uid"]
    owned = [
        kept
        for kept in listed["items"]
        if any(o["uid"] == uid and o.get("controller") for o in kept["metadata"].get("ownerReferences") or [])
    ]
    return dict(sorted((revision_number(kept), kept) for kept in owned))


def revision_number(kept: Object) -> int:
    return int(kept.get("revision") or (kept["metadata"].get("annotations") or {}).get(REVISION) or 0)
