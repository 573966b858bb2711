"""The autoscaler controller: syncs each HorizontalPodAutoscaler periodically, and immediately when its spec changes."""

import logging
from collections.abc import Callable
from typing import override

from minik8s.apimachinery import meta, selectors, v1
from minik8s.apimachinery.meta import Object
from minik8s.controllers.horizontalpodautoscaler import behavior
from minik8s.controllers.horizontalpodautoscaler.behavior import History
from minik8s.controllers.horizontalpodautoscaler.calculator import Settings
from minik8s.controllers.horizontalpodautoscaler.metrics_client import MetricsClient
from minik8s.controllers.horizontalpodautoscaler.proposals import MetricError, Proposal, Proposals, ScaleTarget
from minik8s.controllers.horizontalpodautoscaler.scale_client import NoTarget, ScaleClient
from minik8s.controllers.loop import BaseController, Context
from minik8s.kubeclient import ApiError, Informer, TransportError, labelindex
from minik8s.kubeclient.discovery import ApiResource
from minik8s.util.errors import error_text

log = logging.getLogger(__name__)
_NO_SELECTOR = "the HPA target's scale is missing a selector"
_BELOW_MINIMUM = "Current number of replicas below Spec.MinReplicas"


class StatusBuilder:
    """Accumulates an autoscaler's new status during one sync, and records its events."""

    def __init__(self, hpa: Object, record_event: Callable[[Object, str, str, str], None], now: float) -> None:
        self.hpa = hpa
        self._record_event = record_event
        self._now = meta.format_time(now)
        old_status = hpa.get("status") or {}
        self.status: Object = {**old_status, "conditions": [dict(c) for c in old_status.get("conditions") or ()]}
        self.has_scaled = False

    def condition(self, kind: str, holds: bool, reason: str, message: str) -> None:
        condition = {"type": kind, "status": str(holds), "reason": reason, "message": message}
        meta.set_condition(self.status, condition, self._now)

    def event(self, kind: str, reason: str, message: str) -> None:
        self._record_event(self.hpa, kind, reason, message)

    def replicas(self, current: int, desired: int, *, scaled: bool = False) -> None:
        self.status |= {"currentReplicas": current, "desiredReplicas": desired}
        if generation := self.hpa["metadata"].get("generation"):  # stored by <= 0.6.0: none
            self.status["observedGeneration"] = generation
        if scaled:
            self.status["lastScaleTime"] = self._now
            self.has_scaled = True


def _may_scale_from_zero(hpa: Object) -> bool:
    """Return whether the autoscaler may scale its target up from zero replicas. It may only if it scaled the target to
    zero itself: a user who sets zero replicas disables autoscaling.
    """
    spec = hpa["spec"]
    has_podless_metric = any(metric.get("type") in ("Object", "External") for metric in spec.get("metrics") or ())
    return meta.condition_is_true(hpa, "ScaledToZero") and (has_podless_metric or spec.get("minReplicas", 1) > 0)


class HorizontalController(BaseController):
    name = "horizontal-pod-autoscaler-controller"
    shares_cache = True  # it never modifies a cached object

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        options = context.options
        self.autoscalers = self.watch("autoscaling/v2", "horizontalpodautoscalers")
        self.pods: Informer[v1.Pod] = self.watch("v1", "pods")
        labelindex.index_labels(self.pods)
        self.api = self.client.resource("autoscaling/v2", "horizontalpodautoscalers")
        self.events = context.recorder("horizontal-pod-autoscaler")
        self.period = options.horizontal_pod_autoscaler_sync_period
        self.window = options.horizontal_pod_autoscaler_downscale_stabilization
        self.settings = Settings(
            options.horizontal_pod_autoscaler_tolerance,
            options.horizontal_pod_autoscaler_cpu_initialization_period,
            options.horizontal_pod_autoscaler_initial_readiness_delay,
        )
        self.targets = ScaleClient(self.client, context.resources)
        self.proposals = Proposals(MetricsClient(self.client), self.targets, self.clock)
        self.histories: dict[str, History] = {}
        self.selectors = labelindex.Selectors()
        self.autoscalers.on(lambda hpa: self.queue.add(meta.key(hpa)), self._updated, self._deleted)

    def _updated(self, old: Object, new: Object) -> None:
        if old["spec"] != new["spec"]:
            self.queue.add(meta.key(new))

    def _deleted(self, hpa: Object) -> None:
        self.histories.pop(meta.key(hpa), None)
        self.selectors.discard(meta.key(hpa))

    @override
    async def reconcile(self, key: str) -> None:
        hpa = self.autoscalers.get(key)
        if hpa is None:
            return
        self.queue.add_after(key, self.period)
        builder = StatusBuilder(hpa, self.events.event, self.clock())
        await self._reconcile_autoscaler(builder, self.histories.setdefault(key, History()))
        if builder.status != (hpa.get("status") or {}):
            await self._write_status(builder)

    async def _write_status(self, builder: StatusBuilder) -> None:
        try:
            await self.api.update_status({**builder.hpa, "status": builder.status})
        except ApiError as error:
            if not (error.conflict or error.not_found):
                self.events.event(builder.hpa, "Warning", "FailedUpdateStatus", str(error))
            if not (error.conflict and builder.has_scaled):
                raise
            # Retry now: no later sync would set ScaledToZero, without which the target never scales up from zero.
            newest = await self.api.get(meta.name(builder.hpa), meta.namespace(builder.hpa))
            await self.api.update_status({**newest, "status": builder.status})

    async def _reconcile_autoscaler(self, builder: StatusBuilder, history: History) -> None:
        """Read the target's scale, compute the desired replicas, and rescale the target if they differ."""
        hpa = builder.hpa
        try:
            scale, resource = await self.targets.scale(meta.namespace(hpa), hpa["spec"]["scaleTargetRef"])
        except NoTarget as error:
            builder.event("Warning", "FailedGetScale", str(error))
            message = f"the HPA controller was unable to get the target's current scale: {error}"
            builder.condition("AbleToScale", False, "FailedGetScale", message)
            return
        message = "the HPA controller was able to get the target's current scale"
        builder.condition("AbleToScale", True, "SucceededGetScale", message)
        builder.status.pop("currentMetrics", None)
        current = (scale.get("spec") or {}).get("replicas", 0)
        if not history.recommendations:
            history.recommendations.append((self._steady_clock(), current))
        wanted, reason = await self._desired_replicas(builder, scale, current, history)
        if wanted is None:
            builder.replicas(current, builder.status.get("desiredReplicas", 0))
        elif wanted == current:
            builder.replicas(current, current)
        elif current or _may_scale_from_zero(await self.api.get(meta.name(hpa), meta.namespace(hpa))):
            # Only the server knows who scaled to zero: the cached condition may be stale.
            await self._scale(builder, scale, resource, current, wanted, reason, history)

    async def _desired_replicas(
        self, builder: StatusBuilder, scale: Object, current: int, history: History
    ) -> tuple[int | None, str]:
        """Return the desired replica count (None if unknown) and the reason for it."""
        spec = builder.hpa["spec"]
        min_replicas = spec.get("minReplicas", 1)
        max_replicas = spec["maxReplicas"]
        if not current and not _may_scale_from_zero(builder.hpa):
            message = "scaling is disabled since the replica count of the target is zero"
            builder.condition("ScalingActive", False, "ScalingDisabled", message)
            return current, ""
        if current > max_replicas:
            return max_replicas, "Current number of replicas above Spec.MaxReplicas"
        if 0 < current < min_replicas:
            return min_replicas, _BELOW_MINIMUM
        proposal = await self._propose(builder, scale, current)
        if proposal is None:
            return None, ""
        reason = ""  # only an earlier recommendation can cause a change
        if proposal.replicas > current:
            reason = f"{proposal.metric} above target"
        elif proposal.replicas < current:
            reason = "All metrics below target"
        normalized = behavior.normalize_desired_replicas(
            spec, current, proposal.replicas, history, self._steady_clock(), self.window
        )
        builder.condition("AbleToScale", True, *normalized.able)
        builder.condition("ScalingLimited", normalized.is_limited, *normalized.limited)
        if not current:
            return max(normalized.replicas, min_replicas), reason if proposal.replicas else _BELOW_MINIMUM
        return normalized.replicas, reason

    async def _scale(
        self,
        builder: StatusBuilder,
        scale: Object,
        resource: ApiResource,
        current: int,
        wanted: int,
        reason: str,
        history: History,
    ) -> None:
        """Set the target's replicas to ``wanted``, and record the outcome in conditions and events."""
        try:
            await self.targets.set(scale, resource, wanted)
        except (ApiError, TransportError) as error:
            text = error_text(error)
            builder.event("Warning", "FailedRescale", f"New size: {wanted}; reason: {reason}; error: {text}")
            message = f"the HPA controller was unable to update the target scale: {text}"
            builder.condition("AbleToScale", False, "FailedUpdateScale", message)
            builder.replicas(current, builder.status.get("desiredReplicas", 0))
            return
        message = f"the HPA controller was able to update the target scale to {wanted}"
        builder.condition("AbleToScale", True, "SucceededRescale", message)
        builder.event("Normal", "SuccessfulRescale", f"New size: {wanted}; reason: {reason}")
        log.info("%s: from %d to %d replicas: %s", meta.key(builder.hpa), current, wanted, reason)
        if builder.hpa["spec"].get("behavior"):
            history.scaled(current, wanted, self._steady_clock())
        builder.replicas(current, wanted, scaled=True)
        if wanted:
            message = "the HPA controller did not scale the workload to zero"
            builder.condition("ScaledToZero", False, "NotScaledToZero", message)
        else:
            builder.condition("ScaledToZero", True, "ScaledToZero", "the HPA controller scaled the workload to zero")

    # --- metrics

    async def _propose(self, builder: StatusBuilder, scale: Object, current: int) -> Proposal | None:
        """Evaluate each of the autoscaler's metrics, and return the result that calls for the most replicas. Return
        None if all metrics fail, or if some fail and the rest would scale down.
        """
        target = self._scale_target(builder, scale, current)
        if target is None:
            return None
        best: Proposal | None = None
        failures: list[MetricError] = []
        metrics = builder.hpa["spec"].get("metrics") or []
        statuses = []
        for metric in metrics:
            try:
                proposal = await self.proposals.propose(metric, target)
            except MetricError as failure:
                builder.event("Warning", failure.reason, str(failure))
                failures.append(failure)
                statuses.append({"type": ""})
                continue
            statuses.append(proposal.status)
            if best is None or proposal.replicas > best.replicas:
                best = proposal
        builder.status["currentMetrics"] = statuses
        if best is None or (failures and best.replicas < current):
            first = failures[0]
            message = f"the HPA was unable to compute the replica count: {first}"
            builder.condition("ScalingActive", False, first.reason, message)
            summary = f"invalid metrics ({len(failures)} invalid out of {len(metrics)})"
            builder.event(
                "Warning", "FailedComputeMetricsReplicas", f"{summary}, first error is: {first.context}{first}"
            )
            return None
        message = f"the HPA was able to successfully calculate a replica count from {best.metric}"
        builder.condition("ScalingActive", True, "ValidMetricFound", message)
        return best

    def _scale_target(self, builder: StatusBuilder, scale: Object, current: int) -> ScaleTarget | None:
        """Resolve the scale target's pods. Return None if its selector is missing, invalid or ambiguous."""
        key = meta.key(builder.hpa)
        namespace = meta.namespace(builder.hpa)
        status = scale.get("status") or {}
        selector_text = status.get("selector", "")
        self.selectors.discard(key)
        if not selector_text:
            builder.event("Warning", "SelectorRequired", "selector is required")
            builder.condition("ScalingActive", False, "InvalidSelector", _NO_SELECTOR)
            builder.event("Warning", "FailedComputeMetricsReplicas", "selector is required")
            return None

        try:
            selector = selectors.parse_labels(selector_text)
        except selectors.SelectorError as error:
            message = f"couldn't convert selector into a corresponding internal selector object: {error}"
            self._reject_selector(builder, "InvalidSelector", message)
            return None

        self.selectors.put(key, selector)
        pods = labelindex.selected(self.pods, namespace, selector)
        autoscalers = sorted({key}.union(*map(self.selectors.selecting, pods)))
        if len(autoscalers) > 1:
            message = f"pods by selector {selector_text} are controlled by multiple HPAs: [{' '.join(autoscalers)}]"
            self._reject_selector(builder, "AmbiguousSelector", message)
            return None
        settings = self.settings.with_behavior(builder.hpa["spec"])
        return ScaleTarget(namespace, current, status.get("replicas", 0), selector_text, pods, settings)

    def _reject_selector(self, builder: StatusBuilder, reason: str, message: str) -> None:
        builder.event("Warning", reason, message)
        builder.condition("ScalingActive", False, reason, message)
        builder.event("Warning", "FailedComputeMetricsReplicas", message)
