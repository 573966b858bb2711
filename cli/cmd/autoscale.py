"""``mk8s autoscale``: creates a HorizontalPodAutoscaler. Upstream: ``kubectl/pkg/cmd/autoscale``."""

from __future__ import annotations

from typing import TYPE_CHECKING

from minik8s.apimachinery.meta import Object
from minik8s.cli.cmd.create import create_generated
from minik8s.cli.generators import new_object
from minik8s.cli.resource import builder
from minik8s.cli.util.errors import CliError
from minik8s.cli.util.session import Session, require

if TYPE_CHECKING:
    from minik8s.cli.options.commands import AutoscaleOptions


async def autoscale(session: Session, options: AutoscaleOptions) -> int:
    """Create a HorizontalPodAutoscaler for each selected workload."""
    require(options, "max")
    if options.max < 1:
        raise CliError(f"--max=MAXPODS is required and must be at least 1, max: {options.max}")
    if options.max < options.min:
        raise CliError(
            f"--max=MAXPODS must be larger or equal to --min=MINPODS, max: {options.max}, min: {options.min}"
        )

    for item in await builder.select(session, options, options.words):
        if "scale" not in item.resource.subresources:
            gvr = f"{item.resource.group}/{item.resource.version}, Resource={item.resource.plural}"
            raise CliError(
                f"cannot autoscale a {item.resource.kind}: could not find scale subresource for {gvr} in discovery "
                "information"
            )
        reference = {"kind": item.resource.kind, "name": item.name, "apiVersion": item.resource.api_version}
        spec: Object = {"scaleTargetRef": reference}
        if options.min > 0:
            spec["minReplicas"] = options.min
        spec["maxReplicas"] = options.max
        if options.cpu_percent >= 0:
            target = {"type": "Utilization", "averageUtilization": options.cpu_percent}
            spec["metrics"] = [{"type": "Resource", "resource": {"name": "cpu", "target": target}}]

        autoscaler = new_object("autoscaling/v2", "HorizontalPodAutoscaler", options.name or item.name)
        options.done = "autoscaled"
        status = {"desiredReplicas": 0, "currentMetrics": None}
        await create_generated(session, options, {**autoscaler, "spec": spec, "status": status}, "")
    return 0
