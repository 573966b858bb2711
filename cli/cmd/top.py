"""``mk8s top``: prints the CPU and memory usage from ``metrics.k8s.io``. Upstream: ``kubectl/pkg/cmd/top``."""

import sys
from typing import NamedTuple

from minik8s.apimachinery import quantity
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.quantity import Quantity
from minik8s.cli import flags
from minik8s.cli.command import declare
from minik8s.cli.flaggroups import AllNamespacesFlags, FieldSelectorFlags, NoHeadersFlags, SelectorFlags
from minik8s.cli.util.errors import CliError, UsageError
from minik8s.cli.util.session import Session
from minik8s.cli.util.terminal import columns
from minik8s.kubeclient import ApiError

type Usage = dict[str, Quantity]
_RESOURCES = ("cpu", "memory")
_LINE = "________"


class TopFlags(SelectorFlags, NoHeadersFlags):
    sort_by: str = flags.string("sort by cpu or memory, highest first")
    use_protocol_buffers: bool = flags.boolean(
        "accepted for compatibility; metrics are always fetched as JSON", default=True
    )


class _ObjectUsage(NamedTuple):
    """The metrics of a node or a pod, with their total."""

    metrics: Object
    usage: Usage

    @property
    def name(self) -> str:
        return str(self.metrics["metadata"]["name"])


class TopNodeOptions(TopFlags):
    show_capacity: bool = flags.boolean("compute percentages from node capacity instead of allocatable resources")


@declare("top node", TopNodeOptions, usage="[NAME | -l label]")
async def nodes(session: Session, options: TopNodeOptions) -> int:
    """Print each node's usage, also as a share of what is allocatable or of its capacity."""
    metrics = await _fetch_metrics(session, options, "nodes", None)
    listed = await session.client.resource("v1", "nodes").list(label_selector=options.selector)
    field = "capacity" if options.show_capacity else "allocatable"
    totals = {node["metadata"]["name"]: node.get("status", {}).get(field, {}) for node in listed["items"]}

    rows = []
    for node in _sorted([_ObjectUsage(item, _sum([item])) for item in metrics], options.sort_by):
        cells = [node.name]
        for resource, text in zip(_RESOURCES, _usage_cells(node.usage), strict=True):
            total = quantity.parse(totals.get(node.name, {}).get(resource, "0"))
            share = node.usage[resource].milli_value * 100 // total.milli_value if total.sign else 0
            cells += [text, f"{share}%"]
        rows.append([*cells, ""])
    header = ["NAME", "CPU(cores)", "CPU(%)", "MEMORY(bytes)", "MEMORY(%)", ""]
    columns(rows, header=None if options.no_headers else header)
    return 0


class TopPodOptions(TopFlags, FieldSelectorFlags, AllNamespacesFlags):
    containers: bool = flags.boolean("show one row per container")
    sum: bool = flags.boolean("add a row with the totals")


@declare("top pod", TopPodOptions, usage="[NAME | -l label]")
async def pods(session: Session, options: TopPodOptions) -> int:
    """Print the usage of each pod, or with ``--containers`` of each container."""
    namespace = None if options.all_namespaces else session.namespace
    metrics = await _fetch_metrics(session, options, "pods", namespace)
    if not metrics:
        scope = "" if options.all_namespaces else f" in {session.namespace} namespace."
        print(f"No resources found{scope}", file=sys.stderr)
        return 0

    rows = []
    for pod, used in _sorted([_ObjectUsage(item, _sum(item["containers"])) for item in metrics], options.sort_by):
        names = [pod["metadata"]["namespace"]] if options.all_namespaces else []
        names.append(pod["metadata"]["name"])
        if options.containers:
            rows += [
                [*names, container["name"], *_usage_cells(_sum([container])), ""] for container in pod["containers"]
            ]
        else:
            rows.append([*names, *_usage_cells(used), ""])

    header = ["POD", "NAME"] if options.containers else ["NAME"]
    header = ["NAMESPACE", *header] if options.all_namespaces else header
    if options.sum:
        blank = [""] * len(header)
        total = _sum([container for pod in metrics for container in pod["containers"]])
        rows += [[*blank, _LINE, _LINE, ""], [*blank, *_usage_cells(total), ""]]
    columns(rows, header=None if options.no_headers else [*header, "CPU(cores)", "MEMORY(bytes)", ""])
    return 0


async def _fetch_metrics(session: Session, options: TopFlags, plural: str, namespace: str | None) -> list[Object]:
    """Fetch the metrics of the named node or pod, or of all that match the selectors."""
    if options.sort_by not in ("", *_RESOURCES):
        raise CliError("--sort-by accepts only cpu or memory")
    client = session.client.resource("metrics.k8s.io/v1beta1", plural)
    fields = FieldSelectorFlags.of(options).field_selector
    if len(options.words) > 1:
        raise UsageError(f"{plural.removesuffix('s')} [NAME | -l label]")
    if options.words and (options.selector or fields):
        raise CliError(f"only one of NAME or {'--selector' if plural == 'nodes' else 'selector'} can be provided")
    try:
        if options.words:
            return [await client.get(options.words[0], namespace)]
        return list((await client.list(namespace, label_selector=options.selector, field_selector=fields))["items"])
    except ApiError as error:
        if error.not_found and not (error.status.get("details") or {}).get("name"):
            raise CliError("Metrics API not available") from None
        raise


def _sum(parts: list[Object]) -> Usage:
    return {name: sum((quantity.parse(part["usage"][name]) for part in parts), Quantity(0)) for name in _RESOURCES}


def _sorted(usages: list[_ObjectUsage], resource: str) -> list[_ObjectUsage]:
    """Sort by usage of a resource, highest first, or by namespace and name if ``resource`` is empty."""
    if resource:
        return sorted(usages, key=lambda entry: entry.usage[resource], reverse=True)
    return sorted(usages, key=lambda entry: (entry.metrics["metadata"].get("namespace", ""), entry.name))


def _usage_cells(used: Usage) -> list[str]:
    return [f"{used['cpu'].milli_value}m", f"{used['memory'].value >> 20}Mi"]
