"""Supports ``up``, ``upgrade`` and ``down`` for a local hub: updates its API, and warns of what a purge leaves."""

import asyncio
import contextlib
import json
import os
import time

from minik8s.cli.federation import install
from minik8s.cli.util.errors import CliError, print_error
from minik8s.cli.util.terminal import escaped
from minik8s.cluster.planning.federation import MARKER
from minik8s.cluster.state import disk
from minik8s.cluster.state.home import Home
from minik8s.kubeclient.config.kubeconfig import Config
from minik8s.kubeclient.federation import account_name, cluster_id, members
from minik8s.kubeclient.rest import ApiError, Client
from minik8s.kubeclient.transport.wire import TransportError
from minik8s.util.host import statefile

_INSTALL_TIMEOUT = 60.0


async def remember_members(home: Home, hub: Client) -> None:
    """Write a hub's ID and members into its marker file, since it may not be running when it is purged."""
    record = {"id": await cluster_id(hub), "members": sorted(await members(hub))}
    try:
        statefile.write(home.path / MARKER, json.dumps(record).encode())
    except OSError as error:  # the membership itself has changed, and the next ``up`` writes the file
        print_error(escaped(f"Warning: the list of members in {home.path / MARKER} is stale: {disk.explain(error)}"))


def is_hub(home: Home) -> bool:
    return os.path.exists(home.path / MARKER)


def update_hub(home: Home) -> None:
    """If the running cluster is a hub, give it the CRDs and ClusterRole of this version. A failure is a warning."""
    if not is_hub(home):
        return

    async def update() -> None:
        async with Client(Config.load(str(home.own_kubeconfig)), user_agent="mk8s", blocking=True) as hub:
            await install.install(hub, time.monotonic() + _INSTALL_TIMEOUT)
            await remember_members(home, hub)

    try:
        asyncio.run(update())
    except (ApiError, TransportError, CliError, OSError) as error:
        reason = disk.explain(error)
        print_error(
            escaped(f"Warning: the federation API was not updated ({reason}): run 'mk8s federation join' again")
        )


def purge_warning(home: Home) -> str:
    """Return what purging a hub leaves in its members and what to do about it; nothing if it has no members."""
    member_list = "its members"
    account = "federation-hub-ID"
    short_id = "ID"
    with contextlib.suppress(OSError, ValueError, KeyError, TypeError):  # stored by <= 0.1.0: an empty file
        record = json.loads((home.path / MARKER).read_text())
        if not record["members"]:
            return ""
        names = ", ".join(record["members"])
        short_id = record["id"][:8]
        account = account_name(record["id"])
        member_list = f"its members ({names})"
    lines = [
        f"Warning: {home.name} was a federation hub. The copies in {member_list} keep running, and each still has the "
        "hub's",
        "cluster-admin account. For each member, either let a new hub adopt the copies, which also removes the "
        "account:",
        f"  mk8s federation join MEMBER --adopt {short_id}",
        "or remove only the account, in the member:",
        f"  mk8s delete clusterrolebinding {account}",
    ]
    if short_id == "ID":
        lines.append("'mk8s get clusterrolebindings' in the member shows the ID.")
    return "\n".join(map(escaped, lines))
