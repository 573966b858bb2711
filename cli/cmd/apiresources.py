"""``mk8s api-resources`` and ``api-versions``. Upstream: ``kubectl/pkg/cmd/apiresources``."""

import sys
from typing import Any

from minik8s.cli.printers import printing
from minik8s.cli.util.flags import Options
from minik8s.cli.util.session import CliError, Session, pretty_json


async def api_resources(session: Session, options: Options) -> int:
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


async def api_versions(session: Session, options: Options) -> int:
    for found in sorted({r.api_version for r in await session.mapper.resources(fresh=True)}):
        print(found)
    return 0


def client_version() -> str:
    from importlib.metadata import PackageNotFoundError, version

    try:
        return f"v{version('minik8s')}"
    except PackageNotFoundError:  # run from a checkout that is not installed
        return "(not installed)"


async def version(session: Session, options: Options) -> int:
    if options.output not in ("", "json", "yaml"):
        raise CliError("--output must be 'yaml' or 'json'")
    server = None if options.client else await session.client.json("GET", "/version")
    whole: dict[str, Any] = {"clientVersion": {"gitVersion": client_version()}}
    if server is not None:
        whole["serverVersion"] = server
    if options.output == "json":
        print(pretty_json(whole))
    elif options.output == "yaml":
        sys.stdout.write(printing.dump_yaml(whole))
    else:
        print(f"Client Version: {client_version()}")
        if server is not None:
            print(f"Server Version: {server['gitVersion']}")
    return 0


async def cluster_info(session: Session, options: Options) -> int:
    await session.client.json("GET", "/version")
    print(f"Kubernetes control plane is running at {session.config.server}")
    print("\nTo further debug and diagnose cluster problems, use 'mk8s cluster-info dump'.")
    return 0
