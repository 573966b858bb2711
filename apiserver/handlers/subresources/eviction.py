"""The ``pods/eviction`` subresource: deletes a pod if its PodDisruptionBudget allows it."""

from minik8s.apimachinery import errors, meta
from minik8s.apimachinery.errors import StatusError
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import Resource
from minik8s.apimachinery.selectors import from_label_selector
from minik8s.apiserver.admission.chain import Chain
from minik8s.apiserver.context import Context
from minik8s.apiserver.endpoint import Endpoint, copy_of
from minik8s.apiserver.handlers import commit, decode
from minik8s.apiserver.handlers.create import set_namespace, wipe_system_fields
from minik8s.apiserver.handlers.delete import UNSAFE_DELETION, Deletion, check_options, check_preconditions
from minik8s.apiserver.handlers.subresources.admission import admit_created
from minik8s.apiserver.handlers.subresources.container import find_pod
from minik8s.apiserver.request import Request
from minik8s.apiserver.response import Response, json_response

_KIND = ("policy", "v1", "Eviction")
_RESOURCE = Resource(*_KIND, "pods/eviction", "", namespaced=True)
_DISRUPTED = {
    "type": "DisruptionTarget",
    "status": "True",
    "lastProbeTime": None,
    "reason": "EvictionByEvictionAPI",
    "message": "Eviction API: evicting",
}
_EXHAUSTED: Object = {"type": "DisruptionAllowed", "status": "False", "reason": "InsufficientPods", "message": ""}
_MAX_DISRUPTED = 2000
_RETRY_SECONDS = 10
#: The deletion that follows an eviction does not go through admission again.
_ADMITTED = Chain([])


async def create(request: Request, endpoint: Endpoint, context: Context) -> Response:
    """Charge the pod's disruption budget, mark the pod as disrupted, and delete it."""
    info = request.info
    write_options = decode.options(request)
    eviction = await decode.read(request, endpoint.resource, write_options.validation, kind=_KIND)
    set_namespace(eviction, endpoint, info.namespace)
    wipe_system_fields(eviction)
    name = info.name
    attributes = await admit_created(request, context, name, eviction, write_options)
    _check(eviction, name)
    options: Object = eviction.get("deleteOptions") or {}
    dry_run = decode.dry_run(request, options)
    if write_options.dry_run and "deleteOptions" in eviction:
        options = options | {"dryRun": ["All"]}
        eviction["deleteOptions"] = options
    await context.admission.validate(attributes)

    pod = await find_pod(request, endpoint)
    if not _ignores_budgets(pod):
        budget = _budget_of(pod, context)
        if budget is not None and not _may_evict_unhealthy(pod, budget):
            await _charge_budget(context, budget, info.namespace, name, dry_run=dry_run)
            # The budget was charged for this pod, not for a later one with the same name.
            options.setdefault("preconditions", {}).setdefault("uid", pod["metadata"]["uid"])
    if not dry_run:
        await _mark_disrupted(endpoint, pod, options)
    await Deletion(request, endpoint, _ADMITTED, info.namespace, name, options, dry_run=dry_run).run()
    body = {"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Success", "code": 201}
    return json_response(body, request, 201)


def _check(eviction: Object, name: str) -> None:
    """Raise 400 or 422 if an Eviction names another pod or has invalid options."""
    if eviction["metadata"].get("name") != name:
        raise errors.bad_request("name in URL does not match name in Eviction object")
    options = eviction.get("deleteOptions") or {}
    if options.get(UNSAFE_DELETION):
        why = "can not be set for pod eviction, try after removing the option"
        raise errors.invalid(_RESOURCE, name, [errors.invalid_value(f"deleteOptions.{UNSAFE_DELETION}", True, why)])
    check_options(options)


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
        raise StatusError(500, "", text)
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
        if not status["disruptionsAllowed"]:
            meta.set_condition(status, _EXHAUSTED | {"observedGeneration": status.get("observedGeneration", 0)})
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
        raise _blocked_error(f"The disruption budget {name} {_why_exhausted(budget)}")


def _why_exhausted(budget: Object) -> str:
    status = budget.get("status") or {}
    desired = status.get("desiredHealthy", 0)
    healthy = status.get("currentHealthy", 0)
    condition = meta.get_condition(budget, "DisruptionAllowed") or {}
    message = condition.get("message") if condition.get("status") == "False" else ""
    refusal = "does not allow evicting pods currently"
    if message and condition.get("reason") == "SyncFailed":
        return f"{refusal} because it failed sync: {message}"
    if healthy <= desired:
        return f"needs {desired} healthy pods and has {healthy} currently"
    return f"{refusal} ({condition.get('reason')}): {message}" if message else refusal


def _blocked_error(why: str, retry_seconds: int = 0) -> StatusError:
    """Build the 429 for a blocked eviction. With ``retry_seconds``, client-go retries inside the call, which delays
    ``kubectl drain --timeout``.
    """
    error = StatusError(429, "TooManyRequests", "Cannot evict pod as it would violate the pod's disruption budget.")
    error.details = {"causes": [{"reason": "DisruptionBudget", "message": why}]}
    if retry_seconds:
        error.details["retryAfterSeconds"] = retry_seconds
    return error
