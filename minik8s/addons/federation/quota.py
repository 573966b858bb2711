"""Charges federated workloads to the hub's ResourceQuotas, as if the hub ran their pods. Pure.

A *charge* is a binding's ``admitted`` field: a number of ``pods``, the ``usage`` of each with its claims, and the
``scopes`` of the pod, which is as much of it as a quota's scope selectors look at.
"""

import copy
from collections.abc import Iterable, Sequence
from typing import Any

from minik8s.addons.federation.kinds import CRON_JOB, DEPLOYMENT, JOB, SCALABLE, Kind, is_finished, pod_template
from minik8s.addons.federation.volumes import claim_prefixes, claim_templates
from minik8s.api.podresources import Amounts, add, amounts, qos_class
from minik8s.api.resourcequota import ClaimEvaluator, Evaluator, PodEvaluator, in_all_scopes, total
from minik8s.apimachinery import meta, quantity
from minik8s.apimachinery.meta import Object

_PODS: Evaluator[Any] = PodEvaluator()
_CLAIMS: Evaluator[Any] = ClaimEvaluator()
_SCOPE_FIELDS = ("activeDeadlineSeconds", "priorityClassName", "affinity")
#: The kinds whose pods belong to an object in between.
_POD_OWNERS = {DEPLOYMENT: "ReplicaSet", CRON_JOB: "Job"}


def containers(workload: Object) -> list[Object]:
    """Return all containers of a workload's pod template; none for other kinds."""
    spec = (pod_template(workload) or {"spec": {}})["spec"]
    return [*(spec.get("initContainers") or ()), *(spec.get("containers") or ())]


def apply_limit_ranges(workload: Object, limit_ranges: Iterable[Object]) -> None:
    """Give a workload's containers, in place, the default resources that the hub would give its pods."""
    for limit_range in sorted(limit_ranges, key=meta.name):
        for item in limit_range.get("spec", {}).get("limits") or ():
            if item["type"] == "Container":
                for container in containers(workload):
                    _apply_defaults(container.setdefault("resources", {}), item)


def _apply_defaults(resources: Object, item: Object) -> None:
    limits = resources.get("limits") or {}
    requests = limits | (resources.get("requests") or {})  # as the API server does before admission
    if merged := (item.get("default") or {}) | limits:
        resources["limits"] = merged
    if merged := (item.get("defaultRequest") or {}) | requests:
        resources["requests"] = merged


def sample_pod(workload: Object, uid: str) -> Object:
    """Return a pod such as the hub's controllers would create for a workload with this UID."""
    template = copy.deepcopy(pod_template(workload))
    name = meta.name(workload)
    assert template is not None
    kind = _POD_OWNERS.get(Kind.from_object(workload), workload["kind"])
    owner = {"apiVersion": workload["apiVersion"], "kind": kind, "name": name, "uid": uid, "controller": True}
    template_metadata = template.get("metadata") or {}
    metadata = {field: template_metadata[field] for field in ("labels", "annotations") if field in template_metadata}
    metadata |= {"generateName": f"{name}-", "namespace": meta.namespace(workload), "ownerReferences": [owner]}
    names = map(meta.name, claim_templates(workload))
    own_claims = {name: f"{prefix}0" for name, prefix in zip(names, claim_prefixes(workload), strict=True)}
    if own_claims:
        others = [volume for volume in template["spec"].get("volumes") or () if volume["name"] not in own_claims]
        mounted = [{"name": name, "persistentVolumeClaim": {"claimName": claim}} for name, claim in own_claims.items()]
        template["spec"]["volumes"] = mounted + others
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": template["spec"]}


def sample_claims(workload: Object) -> list[Object]:
    """Return the claims that would be created for one pod of a workload: a StatefulSet's, and ephemeral volumes."""
    volumes = (pod_template(workload) or {"spec": {}})["spec"].get("volumes") or ()
    ephemeral = [volume["ephemeral"]["volumeClaimTemplate"] for volume in volumes if volume.get("ephemeral")]
    metadata = {"generateName": f"{meta.name(workload)}-", "namespace": meta.namespace(workload)}
    claims = []
    for template in (*claim_templates(workload), *ephemeral):
        inherited = {
            key: value for key, value in (template.get("metadata") or {}).items() if key in ("labels", "annotations")
        }
        claim = {
            "apiVersion": "v1",
            "kind": "PersistentVolumeClaim",
            "metadata": inherited | metadata,
            "spec": template["spec"],
        }
        claims.append(claim)
    return claims


def _pod_count(workload: Object) -> int:
    """Return how many pods of a workload run at once in one cluster. A DaemonSet counts as one."""
    kind = Kind.from_object(workload)
    spec = workload["spec"]
    if kind in SCALABLE:
        return int(spec.get("replicas", 1))
    if kind not in (JOB, CRON_JOB):
        return 1
    if is_finished(workload) or spec.get("suspend"):
        return 0
    job = spec["jobTemplate"]["spec"] if kind == CRON_JOB else spec
    parallelism = int(job.get("parallelism", 1))
    return min(parallelism, int(job.get("completions", parallelism)))


def charge(workload: Object) -> Object:
    """Return the charge for all of a workload."""
    pod = sample_pod(workload, "")
    for container in (*(pod["spec"].get("initContainers") or ()), *pod["spec"]["containers"]):
        resources = container.setdefault("resources", {})
        resources["requests"] = (resources.get("limits") or {}) | (resources.get("requests") or {})
    usage = _PODS.usage(pod)
    for claim in sample_claims(workload):
        add(usage, _CLAIMS.usage(claim))
    spec = {field: pod["spec"][field] for field in _SCOPE_FIELDS if field in pod["spec"]}
    return {
        "pods": _pod_count(workload),
        "usage": {name: str(amount) for name, amount in sorted(usage.items())},
        "scopes": {"spec": spec, "status": {"qosClass": qos_class(pod["spec"])}},
    }


def _usage_per_pod(quota: Object, charged: Object) -> dict[str, int]:
    """Return what one pod of a charge takes from a quota, in thousandths."""
    counted = {evaluator: in_all_scopes(quota, evaluator, charged["scopes"]) for evaluator in (_PODS, _CLAIMS)}
    return {
        name: quantity.milli(amount)
        for name, amount in charged["usage"].items()
        if name in quota.get("spec", {}).get("hard", {}) and counted[_CLAIMS if _CLAIMS.tracks(name) else _PODS]
    }


def _used_in_hub(quota: Object, replaced: Sequence[Object]) -> Amounts:
    used = amounts((quota.get("status") or {}).get("used"))
    add(used, {name: -amount for name, amount in total(quota, _PODS, replaced).items()})
    return used


def fit(
    wanted: Object, held: Object | None, others: Sequence[Object], quotas: Iterable[Object], replaced: Sequence[Object]
) -> tuple[int, str]:
    """Return how many of the ``wanted`` pods fit into the quotas, and if not all do, a message like the API server's.

    ``held`` is the workload's charge so far, which it may keep even if a quota has shrunk, and ``others`` are those of
    the namespace's other workloads. The hub's pods ``replaced`` are about to go, and do not count.
    """
    pods = wanted["pods"]
    message = ""
    for quota in sorted(quotas, key=meta.name):
        in_hub = _used_in_hub(quota, replaced)
        for name, per_pod in _usage_per_pod(quota, wanted).items():
            hard = quantity.parse(quota["spec"]["hard"][name])
            used = in_hub[name].milli_value if name in in_hub else 0
            used += sum(other["pods"] * _usage_per_pod(quota, other).get(name, 0) for other in others)
            already_held = held["pods"] * _usage_per_pod(quota, held).get(name, 0) if held else 0
            room = max(already_held, hard.milli_value - used) // per_pod if per_pod else pods
            if room < pods:
                pods = room
                requested, taken = (quantity.from_milli(n, hard.format) for n in (per_pod * wanted["pods"], used))
                figures = f"requested: {name}={requested}, used: {name}={taken}, limited: {name}={hard}"
                message = f"exceeded quota: {meta.name(quota)}, {figures}"
    return pods, message
