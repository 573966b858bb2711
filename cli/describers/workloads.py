"""Describers for Deployments, ReplicaSets and StatefulSets."""

from minik8s.apimachinery.meta import Object
from minik8s.cli.describers.formatting import controller, selector_text
from minik8s.cli.describers.pods import pod_template
from minik8s.cli.describers.writer import PrefixWriter, long_time
from minik8s.cli.resource.history import revisions
from minik8s.cli.util.session import Session


async def describe_deployment(session: Session, deployment: Object, prose: PrefixWriter) -> None:
    meta = deployment["metadata"]
    spec = deployment["spec"]
    status = deployment.get("status") or {}
    prose.heading(deployment)
    prose.line(0, "CreationTimestamp:", long_time(meta.get("creationTimestamp")))
    prose.mapping(0, "Labels:", meta.get("labels"))
    prose.annotations(meta.get("annotations"))
    prose.line(0, "Selector:", selector_text(spec["selector"]))
    counts = [
        f"{spec.get('replicas', 0)} desired",
        f"{status.get('updatedReplicas', 0)} updated",
        f"{status.get('replicas', 0)} total",
        f"{status.get('availableReplicas', 0)} available",
        f"{status.get('unavailableReplicas', 0)} unavailable",
    ]
    prose.line(0, "Replicas:", " | ".join(counts))
    strategy = spec.get("strategy") or {}
    prose.line(0, "StrategyType:", strategy.get("type"))
    prose.line(0, "MinReadySeconds:", spec.get("minReadySeconds") or 0)
    rolling = strategy.get("rollingUpdate")
    if rolling:
        prose.line(
            0,
            "RollingUpdateStrategy:",
            f"{rolling.get('maxUnavailable')} max unavailable, {rolling.get('maxSurge')} max surge",
        )
    pod_template(prose, spec["template"])
    prose.conditions(status.get("conditions"), reasons=True)
    owned = list((await revisions(session, deployment)).values())
    newest = owned[-1] if owned else None
    old = [rs for rs in owned if rs is not newest]

    def created(sets: list[Object]) -> str:
        texts = [
            f"{rs['metadata']['name']} ({(rs.get('status') or {}).get('replicas', 0)}/{rs['spec'].get('replicas', 0)} replicas created)"
            for rs in sets
        ]
        return ", ".join(texts) or "<none>"

    if owned:
        prose.line(0, "OldReplicaSets:", created(old))
        prose.line(0, "NewReplicaSet:", created([newest] if newest else []))


async def describe_replica_set(session: Session, rs: Object, prose: PrefixWriter) -> None:
    meta = rs["metadata"]
    spec = rs["spec"]
    status = rs.get("status") or {}
    prose.heading(rs)
    prose.line(0, "Selector:", selector_text(spec["selector"]))
    prose.mapping(0, "Labels:", meta.get("labels"))
    prose.annotations(meta.get("annotations"))
    if controller(rs):
        prose.line(0, "Controlled By:", controller(rs))
    prose.line(0, "Replicas:", f"{status.get('replicas', 0)} current / {spec.get('replicas', 0)} desired")
    prose.line(0, "Pods Status:", await _pod_phases(session, rs))
    pod_template(prose, spec["template"])
    prose.conditions(status.get("conditions"), reasons=True)


async def describe_stateful_set(session: Session, stateful_set: Object, prose: PrefixWriter) -> None:
    meta = stateful_set["metadata"]
    spec = stateful_set["spec"]
    prose.heading(stateful_set)
    prose.line(0, "CreationTimestamp:", long_time(meta.get("creationTimestamp")))
    prose.line(0, "Selector:", selector_text(spec["selector"]))
    prose.mapping(0, "Labels:", meta.get("labels"))
    prose.annotations(meta.get("annotations"))
    total = (stateful_set.get("status") or {}).get("replicas", 0)
    prose.line(0, "Replicas:", f"{spec.get('replicas', 0)} desired | {total} total")
    strategy = spec.get("updateStrategy") or {}
    prose.line(0, "Update Strategy:", strategy.get("type"))
    for name, field in (("Partition:", "partition"), ("MaxUnavailable:", "maxUnavailable")):
        if field in (strategy.get("rollingUpdate") or {}):
            prose.line(1, name, strategy["rollingUpdate"][field])
    prose.line(0, "Pods Status:", await _pod_phases(session, stateful_set))
    pod_template(prose, spec["template"])
    claims = spec.get("volumeClaimTemplates") or []
    prose.line(0, "Volume Claims:", *([] if claims else ["<none>"]))
    for claim in claims:
        requests = (claim["spec"].get("resources") or {}).get("requests") or {}
        prose.line(1, "Name:", claim["metadata"].get("name"))
        prose.line(1, "StorageClass:", claim["spec"].get("storageClassName"))
        prose.mapping(1, "Labels:", claim["metadata"].get("labels"))
        prose.mapping(1, "Annotations:", claim["metadata"].get("annotations"))
        prose.line(1, "Capacity:", requests.get("storage", "<default>"))
        prose.line(1, "Access Modes:", f"[{' '.join(claim['spec'].get('accessModes') or [])}]")


async def _pod_phases(session: Session, owner: Object) -> str:
    pods = (await session.client.resource("v1", "pods").list(owner["metadata"]["namespace"]))["items"]
    uid = owner["metadata"]["uid"]
    mine = [
        p
        for p in pods
        if any(o["uid"] == uid and o.get("controller") for o in p["metadata"].get("ownerReferences") or [])
    ]
    count = {
        phase: sum((p.get("status") or {}).get("phase") == phase for p in mine)
        for phase in ("Running", "Pending", "Succeeded", "Failed")
    }
    return " / ".join(f"{number} {'Waiting' if phase == 'Pending' else phase}" for phase, number in count.items())
