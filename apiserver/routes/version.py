"""The ``/version`` router, which reports the Kubernetes API version and this project's build."""

import functools
import hashlib
import platform
from pathlib import Path
from typing import Any

from fastapi import APIRouter, Response

from minik8s.apimachinery.release import BUILD, MINOR
from minik8s.apiserver.context import Context
from minik8s.apiserver.routes.base import FilteredRoute, json_document
from minik8s.apiserver.timeslice import sliced
from minik8s.util.preemption import checkpointed


def router(context: Context) -> APIRouter:
    """Return the router for ``/version``."""
    routes = APIRouter(route_class=FilteredRoute)

    @routes.get("/version/")
    @routes.get("/version")
    async def get_version() -> Response:
        return json_document(await sliced(document))

    return routes


def document() -> dict[str, Any]:
    return {
        "major": "1",
        "minor": str(MINOR),
        "emulationMajor": "1",
        "emulationMinor": str(MINOR),
        "minCompatibilityMajor": "1",
        "minCompatibilityMinor": str(MINOR - 1),
        "gitVersion": BUILD,
        "gitCommit": _source_digest(),
        "gitTreeState": "clean",
        "buildDate": "1970-01-01T00:00:00Z",
        "goVersion": f"python{platform.python_version()}",
        "compiler": platform.python_implementation(),
        "platform": f"{platform.system().lower()}/{_go_architecture()}",
    }


@functools.cache
def _source_digest() -> str:
    """Return a digest of the API server's source to report as ``gitCommit``; it is the same for an installed and a
    cloned copy.
    """
    folder = Path(__file__).parents[1]
    digest = hashlib.sha256()
    for path in checkpointed(sorted(folder.rglob("*.py"))):
        digest.update(path.relative_to(folder).as_posix().encode() + b"\0" + path.read_bytes())
    return digest.hexdigest()[:40]


def _go_architecture() -> str:
    return {"x86_64": "amd64", "aarch64": "arm64"}.get(platform.machine(), platform.machine())
