"""``python -m minik8s.addons.registry``: runs the machine's CNCF Distribution for the cluster's owner and for root.

Whoever can push an image can run code in the pods that use it, and every account of the machine can connect to its
loopback. So Distribution listens on a unix socket in a private directory. This process listens on the TCP port, asks
the kernel whose socket the other end of each connection is, and relays only those of its own user and of root.

Nobody needs a login. Nodes and pods come through the owner's kubelets, and Docker's engine is root. A pod of another
account's rootless cluster comes through that account's relay, and is refused.
"""

import asyncio
import contextlib
import logging
import os
import socket
import sys
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import orjson

from minik8s.componentbase import logs, process
from minik8s.componentbase.flags import flag, parse
from minik8s.net import relay
from minik8s.net.listeners import listen
from minik8s.util.host import statefile, system
from minik8s.util.linux.socketowners import SocketOwners

log = logging.getLogger(__name__)

#: Relative to the registry's directory, whose path may be too long for a socket.
_SOCKET = "registry.sock"
#: Runs a program, and kills it at the end of its input, which comes even if this process is killed.
_UNTIL_END_OF_INPUT = 'exec 3<&0; (read -r _ <&3; kill -KILL 0) & exec "$@"'
_DENIED = (
    "only root and the account that started the cluster may use its registry; "
    "that account can admit all others with: mk8s up --open-registry"
)
#: How long a refused client may take to read that.
_REFUSAL_SECONDS = 2.0


@dataclass(frozen=True, kw_only=True)
class Options:
    program: str = flag("", "path of Distribution's program", required=True)
    root_dir: str = flag("", "directory of its configuration and contents", required=True)
    port: int = flag(5000, "port on 127.0.0.1")
    refuse_deletion: bool = flag(False, "do not let clients delete manifests and blobs")
    admit_all: bool = flag(False, "admit every account of this machine, and not only this one and root")


def configure(options: Options) -> Path:
    """Write Distribution's configuration into its directory, and return the file."""
    root = Path(options.root_dir).absolute()
    root.mkdir(exist_ok=True)
    root.chmod(0o700)
    config = {
        "version": "0.1",
        "log": {"level": "warn"},
        "storage": {"filesystem": {"rootdirectory": str(root)}, "delete": {"enabled": not options.refuse_deletion}},
        "http": {"net": "unix", "addr": _SOCKET, "secret": os.urandom(16).hex()},
        "validation": {"disabled": True},  # or an image with foreign layers is refused
    }
    statefile.write(root / "config.json", orjson.dumps(config), durable=False)
    return root / "config.json"


async def _is_owner_or_root(owners: SocketOwners | None, writer: asyncio.StreamWriter) -> bool:
    """Return whether a connection is this user's or root's. Without ``owners``, only this user's are recognized."""
    connection = writer.get_extra_info("socket")
    client = connection.getpeername()
    server = connection.getsockname()
    if owners:
        is_admitted = owners.owner(client, server) in (owners.own, 0)
    else:
        is_admitted = await asyncio.to_thread(system.is_own_connection, client, server)
    # After a reset, that may have been another socket with the client's port.
    return is_admitted and not writer.is_closing() and not connection.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)


async def _refuse(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Answer with an error of the registry API, whose message the clients print."""
    body = orjson.dumps({"errors": [{"code": "DENIED", "message": _DENIED}]})
    head = f"Content-Type: application/json\r\nContent-Length: {len(body)}\r\nConnection: close"
    async with asyncio.timeout(_REFUSAL_SECONDS):
        await reader.read(1)  # Go's client drops an answer that precedes its request
        await relay.send(writer, f"HTTP/1.1 403 Forbidden\r\n{head}\r\n\r\n".encode() + body)
        await relay.close(reader, writer)


async def _handle(
    options: Options, owners: SocketOwners | None, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
) -> None:
    try:
        with contextlib.suppress(OSError):  # the client has left, or Distribution does not listen yet
            if options.admit_all or await _is_owner_or_root(owners, writer):
                await relay.join((reader, writer), await asyncio.open_unix_connection(_SOCKET))
            else:
                await _refuse(reader, writer)
    finally:
        relay.reset(writer.transport)


async def _serve(options: Options) -> int:
    owners = SocketOwners() if system.LINUX and not options.admit_all else None
    config = configure(options)
    os.chdir(config.parent)
    # Distribution takes every REGISTRY_ variable for a setting, also Podman's REGISTRY_AUTH_FILE.
    environment = {name: value for name, value in os.environ.items() if not name.startswith("REGISTRY_")}
    environment["OTEL_TRACES_EXPORTER"] = "none"  # version 3 would call a collector on localhost
    server = await asyncio.start_server(partial(_handle, options, owners), sock=listen("127.0.0.1", options.port))
    command = ["/bin/sh", "-c", _UNTIL_END_OF_INPUT, "sh", options.program, "serve", str(config)]
    child = await asyncio.create_subprocess_exec(
        *command, stdin=asyncio.subprocess.PIPE, env=environment, start_new_session=True
    )
    assert child.stdin
    try:
        log.error("%s has exited with code %d", options.program, await child.wait())
        return 1
    finally:
        server.close()
        child.stdin.close()
        await child.wait()


def main(argv: list[str] | None = None) -> int:
    options = parse(Options, argv, "registry", "Runs a registry on this machine's loopback.")
    logs.setup(0)
    if not os.access(options.program, os.X_OK):
        log.error("cannot run %s; mk8s up looks for it again", options.program)
        return 1
    return process.run(_serve(options))


if __name__ == "__main__":
    sys.exit(main())
