"""``mk8s autoscale``: creates a HorizontalPodAutoscaler. Upstream: ``kubectl/pkg/cmd/autoscale``."""

import re

from minik8s.apimachinery import quantity
from minik8s.apimachinery.meta import Object
from minik8s.cli import flags
from minik8s.cli.command import declare
from minik8s.cli.flaggroups import FilenameFlags, GeneratorFlags, RecordFlags, field_manager_flag
from minik8s.cli.generators import new_object
from minik8s.cli.resource import builder, manifests, writer
from minik8s.cli.resource.creation import create_generated
from minik8s.cli.util.errors import CliError, Failures
from minik8s.cli.util.session import Session, require
from minik8s.kubeclient.rest import ApiError


class AutoscaleOptions(FilenameFlags, RecordFlags, GeneratorFlags):
    field_manager: str = field_manager_flag("kubectl-autoscale")
    cpu: str = flags.string("target CPU use per pod, as a share of its requests (70%) or an amount (500m)")
    cpu_percent: int = flags.integer(
        "the same as --cpu=N% (deprecated)",
        default=-1,
        deprecated="Use --cpu with percentage or resource quantity format (e.g., '70%' for utilization or '500m' "
        "for milliCPU).",
    )
    max: int = flags.integer("maximum number of replicas (required)", default=-1)
    memory: str = flags.string("target memory use per pod, as a share of its requests (70%) or an amount (200Mi)")
    min: int = flags.integer("minimum number of replicas", default=-1)
    name: str = flags.string("name of the autoscaler (default: the object's name)")


@declare(
    "autoscale",
    AutoscaleOptions,
    usage="(-f FILENAME | TYPE NAME | TYPE/NAME) [--min=MINPODS] --max=MAXPODS [--cpu=CPU]",
    examples="mk8s autoscale deployment web --min=2 --max=5 --cpu=80%",
)
async def autoscale(session: Session, options: AutoscaleOptions) -> int:
    """Create a HorizontalPodAutoscaler for each selected workload."""
    require(options, "max")
    if options.max < 1:
        raise CliError(f"--max=MAXPODS is required and must be at least 1, max: {options.max}")
    if options.max < options.min:
        raise CliError(
            f"--max=MAXPODS must be larger or equal to --min=MINPODS, max: {options.max}, min: {options.min}"
        )
    writer.check(options)
    metrics = _metrics(options)

    failures = Failures()
    items = await builder.select(session, options, options.words, fetch=not manifests.given(options), failures=failures)
    if not (items or failures.any):
        raise CliError("no objects passed to autoscale")
    for item in items:
        try:
            await create_generated(session, options, _autoscaler(options, item, metrics), "", "autoscaled")
        except (ApiError, CliError) as error:
            failures.add(error)
    return failures.report()


def _autoscaler(options: AutoscaleOptions, item: builder.Info, metrics: list[Object]) -> Object:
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
    if metrics:
        spec["metrics"] = metrics
    autoscaler = new_object("autoscaling/v2", "HorizontalPodAutoscaler", options.name or item.name)
    return {**autoscaler, "spec": spec, "status": {"desiredReplicas": 0, "currentMetrics": None}}


def _metrics(options: AutoscaleOptions) -> list[Object]:
    if options.cpu and options.cpu_percent > 0:
        raise CliError("--cpu-percent and --cpu are mutually exclusive")
    cpu = f"{options.cpu_percent}%" if options.cpu_percent > 0 else options.cpu
    return [
        {"type": "Resource", "resource": {"name": name, "target": _target(name, text.strip(), unit)}}
        for name, text, unit in (("cpu", cpu, "m"), ("memory", options.memory, "Mi"))
        if text
    ]


def _target(resource: str, text: str, unit: str) -> Object:
    """Parse a percentage or a quantity into a MetricTarget. A plain number is in ``unit``."""
    if re.fullmatch(r"[0-9]{1,9}%", text):
        return {"type": "Utilization", "averageUtilization": int(text[:-1])}
    try:
        amount = quantity.canonical(text + unit if re.fullmatch(r"[0-9.]+", text) else text)
    except ValueError:
        raise CliError(f"invalid resource {resource} value: {text}") from None
    return {"type": "AverageValue", "averageValue": amount}
