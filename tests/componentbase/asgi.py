"""Sends a request to a health server."""

import httpx

from minik8s.componentbase.health import HealthServer


async def ask(server: HealthServer, path: str) -> httpx.Response:
    async with httpx.AsyncClient(trust_env=False, timeout=60) as client:
        return await client.get(f"http://127.0.0.1:{server.port}{path}")
