"""``mk8s top``: prints the CPU and memory usage from ``metrics.k8s.io``. Upstream: ``kubectl/pkg/cmd/top``."""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING

from minik8s.apimachinery import quantity
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.quantity import Quantity
from minik8s.cli.printers import printing
from minik8s.cli.util.errors import CliError
from minik8s.cli.util.session import Session
from minik8s.kubeclient import ApiError

if TYPE_CHECKING:
    from minik8s.cli.options.commands import TopNodeOptions, TopPodOptions
    from minik8s.cli.options.shared import TopFlags


Usage = dict[str, Quantity]
_NAMES = ("cpu", "memory")
_LINE = "________"


async def nodes(session: Session, options: TopNodeOptions) -> int:
    found = await _fetch_metrics(session, options, "nodes", None)
    listed = await session.client.resource("v1", "nodes").list(label_selector=options.selector)
    whole = {
        node["metadata"]["name"]: node["status"]["capacity" if options.show_capacity else "allocatable"]
        for node in listed["items"]
    }
    rows = []
    for node in _sorted([(item, _sum([item])) for item in found], options.sort_by):
        item, used = node
        cells = [item["metadata"]["name"]]
        for name, text in zip(_NAMES, _shown(used), strict=True):
            allocatable = quantity.parse(whole.get(cells[0], {}).get(name, "0"))
            share = used[name].milli_value * 100 // allocatable.milli_value if allocatable.sign else 0
            cells += [text, f"{share}%"]
        rows.append([*cells, ""])
    header = ["NAME", "CPU(cores)", "CPU(%)", "MEMORY(bytes)", "MEMORY(%)", ""]
    printing.columns(rows, header=None if options.no_headers else header)
    return 0


async def pods(session: Session, options: TopPodOptions) -> int:
    namespace = None if options.all_namespaces else session.namespace
    found = await _fetch_metrics(session, options, "pods", namespace)
    if not found:
        where = "" if options.all_namespaces else f" in {session.namespace} namespace."
        print(f"No resources found{where}", file=sys.stderr)
        return 0
    rows = []
    for pod, used in _sorted([(item, _sum(item["containers"])) for item in found], options.sort_by):
        place = [pod["metadata"]["namespace"]] if options.all_namespaces else []
        place.append(pod["metadata"]["name"])
        parts = [([*place, c["name"]], _sum([c])) for c in pod["containers"]] if options.containers else [(place, used)]
        rows += [[*names, *_shown(usage), ""] for names, usage in parts]
    header = ["POD", "NAME"] if options.containers else ["NAME"]
    header = ["NAMESPACE", *header] if options.all_namespaces else header
    if options.sum:
        blank = [""] * len(header)
        total = _sum([container for pod in found for container in pod["containers"]])
        rows += [[*blank, _LINE, _LINE, ""], [*blank, *_shown(total), ""]]
    printing.columns(rows, header=None if options.no_headers else [*header, "CPU(cores)", "MEMORY(bytes)", ""])
    return 0


async def _fetch_metrics(session: Session, options: TopFlags, plural: str, namespace: str | None) -> list[Object]:
    """Fetch the metrics of the named node or pod, or of all that match the selectors."""
    if options.sort_by not in ("", *_NAMES):
        raise CliError("--sort-by accepts only cpu or memory")
    client = session.client.resource("metrics.k8s.io/v1beta1", plural)
    fields = getattr(options, "field_selector", "")
    try:
        if options.words:
            return [await client.get(options.words[0], namespace)]
        return list((await client.list(namespace, label_selector=options.selector, field_selector=fields))["items"])
    except ApiError as error:
        if error.not_found and not (error.status.get("details") or {}).get("name"):
            raise CliError("Metrics API not available") from None
        raise


def _sum(parts: list[Object]) -> Usage:
    return {name: sum((quantity.parse(part["usage"][name]) for part in parts), Quantity(0)) for name in _NAMES}


def _sorted(found: list[tuple[Object, Usage]], by: str) -> list[tuple[Object, Usage]]:
    """Sort by usage of the resource ``by``, highest first, or by namespace and name if it is empty."""
    if by:
        return sorted(found, key=lambda one: one[1][by], reverse=True)
    return sorted(found, key=lambda one: (one[0]["metadata"].get("namespace", ""), one[0]["metadata"]["name"]))


def _shown(used: Usage) -> list[str]:
    return [f"{used['cpu'].milli_value}m", f"{used['memory'].value >> 20}Mi"]
