"""Repeats the service ``pki`` once a day, so that a Compose cluster's certificates are renewed without a command.

A prune may have removed that service's container. So a new one gets the arguments that it left in its volume, and the
volumes that the other services mount at ``/pki``.
"""

import asyncio
import socket
import time
from pathlib import Path
from typing import Any

import orjson

from minik8s.cluster.certs import PKI_ARGUMENTS
from minik8s.cluster.providers.compose.containers import SERVICE, engine, run_once, services
from minik8s.componentbase import clocksteps
from minik8s.util.host import statefile

#: Where ``admin`` mounts the volume of ``pki``.
FOLDER = Path("/mnt/pki")
_DAY = 86_400
_RETRY_SECONDS = 300


async def run(unfinished: Path) -> None:
    """Check the certificates when the last check is a day ago, or in the future. Runs until cancelled.

    During a check, the file ``unfinished`` holds the CAs from before it, so that an interrupted one is repeated.
    """
    while True:
        await asyncio.sleep(clocksteps.PERIOD)
        try:
            is_recent = 0 <= time.time() - (FOLDER / PKI_ARGUMENTS).stat().st_mtime < _DAY
            if not unfinished.exists():
                if is_recent:
                    continue
                statefile.write(unfinished, _authorities())
            await asyncio.to_thread(_renew, unfinished.read_bytes())
            unfinished.unlink()
        except (OSError, ValueError) as error:
            print(f"certificates are not renewed: {error}; try: docker compose run --rm pki", flush=True)
        await asyncio.sleep(_RETRY_SECONDS)


def _authorities() -> bytes:
    return b"".join(file.read_bytes() for file in (*sorted(FOLDER.glob("*.crt")), FOLDER / "etcd/ca.crt"))


def _renew(previous_authorities: bytes) -> None:
    with engine(_RETRY_SECONDS) as api:
        admin = api.inspect_container(socket.gethostname())
        entries = {entry["Labels"][SERVICE]: entry for entry in services(api, admin)}
        entries.pop("pki", None)
        volumes = {name: _volume(entry, "/pki") for name, entry in entries.items()}
        binds = [f"{_volume(admin, str(FOLDER))}:/pki"]
        binds += [f"{volume}:/pki/components/{name}" for name, volume in volumes.items() if volume]
        command = ["python", "-m", "minik8s.cluster.pki", *orjson.loads((FOLDER / PKI_ARGUMENTS).read_bytes())]
        print(run_once(api, admin["Config"]["Image"], command, {"Binds": binds}), flush=True)
        if _authorities() == previous_authorities:
            return
        for name, entry in entries.items():  # some read a CA only when they start; a node restarts its proxy
            if volumes[name] and entry["State"] == "running" and name != "admin" and not name.endswith("-proxy"):
                print(f"restarting {name} with the renewed CA", flush=True)
                api.restart(entry["Id"], timeout=60)


def _volume(container: dict[str, Any], path: str) -> str:
    return next((mount.get("Name", "") for mount in container["Mounts"] if mount["Destination"] == path), "")
