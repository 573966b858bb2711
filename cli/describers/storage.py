"""The describer for PersistentVolumeClaims."""

from minik8s.apimachinery.meta import Object, is_controlled_by
from minik8s.cli.describers.writer import PrefixWriter, age, long_time
from minik8s.cli.resource.related import list_related
from minik8s.cli.util.session import Session

_ACCESS_MODES = {"ReadWriteOnce": "RWO", "ReadOnlyMany": "ROX", "ReadWriteMany": "RWX", "ReadWriteOncePod": "RWOP"}


async def describe_claim(session: Session, claim: Object, writer: PrefixWriter) -> None:
    meta = claim["metadata"]
    spec = claim["spec"]
    status = claim.get("status") or {}
    deleted = meta.get("deletionTimestamp")
    writer.heading(claim)
    writer.line(0, "StorageClass:", spec.get("storageClassName"))
    writer.line(0, "Status:", f"Terminating (lasts {age(deleted)})" if deleted else status.get("phase"))
    writer.line(0, "Volume:", spec.get("volumeName"))
    writer.labels_and_annotations(meta)
    writer.line(0, "Finalizers:", f"[{' '.join(meta.get('finalizers') or ())}]")
    writer.line(0, "Capacity:", (status.get("capacity") or {}).get("storage"))
    modes = status.get("accessModes") or ()
    writer.line(0, "Access Modes:", ",".join(short for mode, short in _ACCESS_MODES.items() if mode in modes))
    writer.line(0, "VolumeMode:", spec.get("volumeMode"))
    if source := spec.get("dataSource"):
        writer.line(0, "DataSource:")
        for title, field in (("APIGroup:", "apiGroup"), ("Kind:", "kind"), ("Name:", "name")):
            if source.get(field):
                writer.line(1, title, source[field])
    pods = await list_related(session, "v1", "pods", meta["namespace"])
    writer.multiline(0, "Used By:", [pod["metadata"]["name"] for pod in pods if _uses(pod, claim)])
    if status.get("conditions"):
        _conditions(writer, status["conditions"])


def _uses(pod: Object, claim: Object) -> bool:
    sources = [volume.get("persistentVolumeClaim") or {} for volume in pod["spec"].get("volumes") or ()]
    return is_controlled_by(claim, pod) or claim["metadata"]["name"] in [source.get("claimName") for source in sources]


def _conditions(writer: PrefixWriter, conditions: list[Object]) -> None:
    titles = ("Type", "Status", "LastProbeTime", "LastTransitionTime", "Reason", "Message")
    writer.line(0, "Conditions:")
    writer.line(1, *titles)
    writer.line(1, *("-" * len(title) for title in titles))
    for entry in conditions:
        times = (long_time(entry.get(field)) for field in ("lastProbeTime", "lastTransitionTime"))
        writer.line(1, entry["type"], entry["status"], *times, entry.get("reason"), entry.get("message"))
