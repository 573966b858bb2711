"""``mk8s api-resources`` and ``api-versions``. Upstream: ``kubectl/pkg/cmd/apiresources``."""

from __future__ import annotations

from typing import TYPE_CHECKING

from minik8s.cli.printers import printing
from minik8s.cli.util.errors import CliError
from minik8s.cli.util.session import Session

if TYPE_CHECKING:
    from minik8s.cli.options.commands import ApiResourcesOptions, ApiVersionsOptions


async def api_resources(session: Session, options: ApiResourcesOptions) -> int:
    # Keep only the preferred version of each resource, which the server lists first.
    rows = list(
        {(r.group, r.plural): r for r in reversed(await session.mapper.resources(fresh=not options.cached))}.values()
    )[::-1]
    if options.output not in ("", "wide", "name"):
        raise CliError(f"--output {options.output} is not available")
    if options.sort_by not in ("", "name", "kind"):
        raise CliError("--sort-by accepts only name or kind")
    if "namespaced" in options.given:
        rows = [r for r in rows if r.namespaced == options.namespaced]
    if "api-group" in options.given:
        rows = [r for r in rows if r.group == options.api_group]
    rows = [r for r in rows if {*options.verbs} <= {*r.verbs} and {*options.categories} <= {*r.categories}]
    rows = sorted(
        rows,
        key=lambda r: r.kind if options.sort_by == "kind" else r.plural if options.sort_by else (r.group, r.plural),
    )
    if options.output == "name":
        for row in rows:
            print(f"{row.plural}.{row.group}" if row.group else row.plural)
        return 0
    header = ["NAME", "SHORTNAMES", "APIVERSION", "NAMESPACED", "KIND"]
    lines = [[r.plural, ",".join(r.short_names), r.api_version, str(r.namespaced).lower(), r.kind] for r in rows]
    if options.output == "wide":
        header += ["VERBS", "CATEGORIES"]
        lines = [[*line, ",".join(r.verbs), ",".join(r.categories)] for line, r in zip(lines, rows, strict=True)]
    printing.columns(lines, header=None if options.no_headers else header)
    return 0


async def api_versions(session: Session, options: ApiVersionsOptions) -> int:
    for found in sorted({r.api_version for r in await session.mapper.resources(fresh=True)}):
        print(found)
    return 0
