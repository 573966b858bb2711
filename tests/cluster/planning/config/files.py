"""Writes cluster files, and reads them into settings and plans."""

import json
from pathlib import Path
from typing import Any

from minik8s.cluster.planning.config import loader, settings
from minik8s.cluster.planning.config.schema import Cluster
from minik8s.cluster.planning.fullplan import full_plan
from minik8s.cluster.state.home import Home
from tests.cluster.specs import stored_spec


def read(folder: Path, text: str) -> tuple[Cluster, list[str]]:
    (folder / "cluster.yaml").write_text(text)
    return loader.read(folder / "cluster.yaml")


def patches(*documents):
    return f"kubeadmConfigPatches: {json.dumps([json.dumps(document) for document in documents])}\n"


def registration(kind="InitConfiguration", **fields):
    return {"kind": kind, "nodeRegistration": fields}


def api_server(**fields):
    return {"kind": "ClusterConfiguration", "apiServer": fields}


def settings_of(folder, text):
    return settings.from_config(read(folder, text)[0], "shop", folder).save()


def planned(found: dict[str, Any], **shape: Any) -> dict[str, tuple[str, ...]]:
    spec = stored_spec("shop", nodes=len(found["names"]), settings=found, **shape)
    spec.ports = spec.preferred_ports()
    return {process.name: process.flags for process in full_plan(spec, Home("shop", Path("/home"))).processes}
