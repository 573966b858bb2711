"""The ``pods/eviction`` subresource: deletes a pod if its PodDisruptionBudget allows it."""

from minik8s.apimachinery import errors, meta
from minik8s.apimachinery.errors import StatusError
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.selectors import from_label_selector
from minik8s.apiserver.admission.chain import Chain
from minik8s.apiserver.context import Context
from minik8s.apiserver.endpoint import Endpoint, copy_of
from minik8s.apiserver.handlers import commit, decode
from minik8s.apiserver.handlers.delete import check_options, check_preconditions, delete_object
from minik8s.apiserver.handlers.subresources.admission import admit_created
from minik8s.apiserver.handlers.subresources.container import find_pod
from minik8s.apiserver.request import Request
from minik8s.apiserver.response import Response, json_response

_KIND = ("policy", "v1", "Eviction")
_DISRUPTED = {
    "type": "DisruptionTarget",
    "status": "True",
    "lastProbeTime": None,
    "reason": "EvictionByEvictionAPI",
    "message": "Eviction API: evicting",
}
_MAX_DISRUPTED = 2000
_RETRY_SECONDS = 10
#: The deletion that follows an eviction does not go through admission again.
_ADMITTED = Chain([])


async def create(request: Request, endpoint: Endpoint, context: Context) -> Response:
    """Charge the pod's disruption budget, mark the pod as disrupted, and delete it."""
    info = request.info
    write_options = decode.options(request)
    eviction = await decode.read(request, endpoint.resource, write_options.validation, kind=_KIND)
    name = (eviction.get("metadata") or {}).get("name") or info.name
    if name != info.name:
        raise errors.bad_request("name in URL does not match name in Eviction object")
    check_options(eviction.get("deleteOptions") or {})
    dry_run = decode.dry_run(request, eviction.get("deleteOptions") or {})
    write_options = write_options._replace(dry_run=dry_run)
    await admit_created(request, endpoint, context, "eviction", name, eviction, write_options)
    options: Object = eviction.get("deleteOptions") or {}
    pod = await find_pod(request, endpoint)
    if not _ignores_budgets(pod):
        budget = _budget_of(pod, context)
        if budget is not None and not _may_evict_unhealthy(pod, budget):
            await _charge_budget(context, budget, info.namespace, name, dry_run=dry_run)
            # The budget was charged for this pod, not for a later one with the same name.
            options.setdefault("preconditions", {}).setdefault("uid", pod["metadata"]["uid"])
    if not dry_run:
        await _mark_disrupted(endpoint, pod, options)
    await delete_object(request, endpoint, _ADMITTED, info.namespace, name, options, dry_run=dry_run)
    body = {"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Success", "code": 201}
    return json_response(body, request, 201)


async def _mark_disrupted(endpoint: Endpoint, pod: Object, options: Object) -> None:
    """Set the pod's DisruptionTarget condition if it meets the preconditions in ``options``. A resourceVersion
    precondition is then advanced to that of this write.
    """
    preconditions = options.get("preconditions") or {}

    async def modify(current: Object) -> Object:
        check_preconditions(endpoint, current["metadata"], preconditions)
        new = copy_of(current)
        meta.set_condition(new.setdefault("status", {}), dict(_DISRUPTED))
        return new

    name = meta.name(pod)
    marked = await commit.update(endpoint, endpoint.key(meta.namespace(pod), name), name, modify)
    if "resourceVersion" in preconditions:
        preconditions["resourceVersion"] = marked["metadata"]["resourceVersion"]


def _ignores_budgets(pod: Object) -> bool:
    """Return whether the pod is exempt from disruption budgets: it is finished, pending or already terminating."""
    phase = (pod.get("status") or {}).get("phase")
    return phase in ("Succeeded", "Failed", "Pending") or meta.is_deleting(pod)


def _budget_of(pod: Object, context: Context) -> Object | None:
    budgets = context.endpoint("policy", "poddisruptionbudgets")
    labels = meta.labels(pod)
    matching = []
    for entry in budgets.cache.entries(f"{meta.namespace(pod)}/"):
        budget = budgets.decode_entry(entry)
        if from_label_selector(budget.get("spec", {}).get("selector")).matches(labels):
            matching.append(budget)
    if len(matching) > 1:
        text = "This pod has more than one PodDisruptionBudget, which the eviction subresource does not support."
        raise errors.internal(text)
    return matching[0] if matching else None


def _may_evict_unhealthy(pod: Object, budget: Object) -> bool:
    """Return whether an unready pod may be evicted without charging the budget, under its
    ``unhealthyPodEvictionPolicy``.
    """
    if meta.condition_is_true(pod, "Ready"):
        return False
    if budget["spec"].get("unhealthyPodEvictionPolicy") == "AlwaysAllow":
        return True
    status = budget.get("status") or {}
    return status.get("currentHealthy", 0) >= status.get("desiredHealthy", 0) > 0


async def _charge_budget(context: Context, budget: Object, namespace: str, pod: str, *, dry_run: bool) -> None:
    """Charge one disruption to the budget. Raises 429 if none is allowed."""
    endpoint = context.endpoint("policy", "poddisruptionbudgets")
    name = budget["metadata"]["name"]

    async def modify(current: Object) -> Object:
        new = copy_of(current)
        status = new.setdefault("status", {})
        _check_budget(endpoint, new, name)
        status["disruptionsAllowed"] = status.get("disruptionsAllowed", 0) - 1
        status.setdefault("disruptedPods", {})[pod] = meta.now_rfc3339()
        return new

    await commit.update(endpoint, endpoint.key(namespace, name), name, modify, dry_run=dry_run)


def _check_budget(endpoint: Endpoint, budget: Object, name: str) -> None:
    status = budget.get("status") or {}
    if status.get("observedGeneration", 0) < budget["metadata"].get("generation", 0):
        why = f"The disruption budget {name} is still being processed by the server."
        raise _blocked_error(why, _RETRY_SECONDS)
    allowed = status.get("disruptionsAllowed", 0)
    if allowed < 0:
        raise errors.forbidden(endpoint.resource, name, "pdb disruptions allowed is negative")
    if len(status.get("disruptedPods") or {}) > _MAX_DISRUPTED:
        raise errors.forbidden(
            endpoint.resource, name, "DisruptedPods map too big - too many evictions not confirmed by PDB controller"
        )
    if allowed == 0:
        desired = status.get("desiredHealthy", 0)
        healthy = status.get("currentHealthy", 0)
        raise _blocked_error(f"The disruption budget {name} needs {desired} healthy pods and has {healthy} currently")


def _blocked_error(why: str, retry_seconds: int = 0) -> StatusError:
    """Build the 429 for a blocked eviction. With ``retry_seconds``, client-go retries inside the call, which delays
    ``kubectl drain --timeout``.
    """
    error = StatusError(429, "TooManyRequests", "Cannot evict pod as it would violate the pod's disruption budget.")
    error.details = {"causes": [{"reason": "DisruptionBudget", "message": why}]}
    if retry_seconds:
        error.details["retryAfterSeconds"] = retry_seconds
    return error
