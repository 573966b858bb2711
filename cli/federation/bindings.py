"""Reads from ResourceBindings where workloads are placed, and which cannot move. It does no I/O."""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.kubeclient.federation import may_run_pods, selects_cluster


def pinned_members(binding: Object) -> set[str]:
    """Return the members that have volumes of a binding's workload, which keep its replicas there."""
    return {run["name"] for run in binding["spec"].get("pinned", {}).get("order", ()) if run["replicas"]}


def placement(binding: Object) -> str:
    """Describe where a binding's template is placed: ``east:2,west:1``."""
    targets = binding["spec"].get("clusters", ())
    return ",".join(
        f"{target['name']}:{target['replicas']}" if "replicas" in target else target["name"] for target in targets
    )


def destination(binding: Object) -> str:
    """Like :func:`placement`, for a binding that has just been rebalanced: without the replicas that are to stop."""
    counts: Counter[str] = Counter()
    for run in binding["spec"].get("pinned", {}).get("order", ()):
        counts[run["name"]] += run["replicas"]
    if not binding["spec"].get("replicas") or not counts:
        return placement(binding)
    return ",".join(f"{name}:{count}" for name, count in sorted(counts.items()))


def stranded(name: str, bindings: Iterable[Object], clusters: Mapping[str, Object]) -> Iterator[str]:
    """Yield a line for each workload that cannot leave the member ``name`` without the user's help."""
    others = [
        cluster
        for other, cluster in clusters.items()
        if other != name and meta.condition_is_true(cluster, "Ready") and not meta.is_deleting(cluster)
    ]
    for binding in bindings:
        spec = binding["spec"]
        resource = binding["spec"]["resource"]
        target = next(
            (cluster_entry for cluster_entry in spec.get("clusters", ()) if cluster_entry["name"] == name), None
        )
        if target is None or not may_run_pods(resource["apiVersion"].rpartition("/")[0], resource["kind"]):
            continue
        workload = f"{resource['kind'].lower()}/{resource['name']} -n {meta.namespace(binding)}"
        affinity = spec.get("placement", {}).get("clusterAffinity")
        if name in pinned_members(binding):
            yield f"{workload}: has its volumes there"
        elif target.get("replicas") == 0 or _has_finished(binding):
            continue
        elif not meta.owner_references(binding):
            yield f"{workload}: was deleted with --cascade=orphan, so only its copies are left"
        elif not any(selects_cluster(affinity, cluster) for cluster in others):
            yield f"{workload}: its only copy, since its policy selects no other ready member"


def _has_finished(binding: Object) -> bool:
    items = (binding.get("status") or {}).get("aggregatedStatus", ())
    ended = [any(meta.condition_is_true(item, end) for end in ("Complete", "Failed")) for item in items]
    return binding["spec"]["resource"]["kind"] == "Job" and bool(ended) and all(ended)
