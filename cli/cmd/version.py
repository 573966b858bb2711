"""``mk8s version``: prints the client and server versions. Upstream: ``kubectl/pkg/cmd/version``."""

import sys
from typing import Any

from minik8s.apimachinery.release import RELEASE
from minik8s.cli import flags
from minik8s.cli.command import declare
from minik8s.cli.flaggroups import GlobalOptions
from minik8s.cli.printers import printing
from minik8s.cli.util.errors import CliError
from minik8s.cli.util.session import Session, pretty_json


class VersionOptions(GlobalOptions):
    client: bool = flags.boolean("show only the version of mk8s")
    output: str = flags.string("output format: json or yaml", short="o")


@declare("version", VersionOptions)
async def version(session: Session, options: VersionOptions) -> int:
    if options.output not in ("", "json", "yaml"):
        raise CliError("--output must be 'yaml' or 'json'")
    server = None if options.client else await session.client.json("GET", "/version")
    versions: dict[str, Any] = {"clientVersion": {"gitVersion": f"v{RELEASE}"}}
    if server is not None:
        versions["serverVersion"] = server
    if options.output == "json":
        print(pretty_json(versions))
    elif options.output == "yaml":
        sys.stdout.write(printing.dump_yaml(versions))
    else:
        print(f"Client Version: v{RELEASE}")
        if server is not None:
            print(f"Server Version: {server['gitVersion']}")
    return 0
