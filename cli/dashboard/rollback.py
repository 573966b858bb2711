"""Lists a workload's revisions for the dashboard, and returns to one, as ``mk8s rollout history`` and ``undo`` do."""

import difflib
from typing import Any

from minik8s.apimachinery import meta
from minik8s.cli.cmd.rollout import CHANGE_CAUSE, restored_template, undo_patch
from minik8s.cli.printers.printing import dump_yaml
from minik8s.cli.resource.history import revisions
from minik8s.cli.util.errors import CliError
from minik8s.cli.util.session import Session
from minik8s.diagnosis import Ref
from minik8s.kubeclient.rest import JSON_PATCH


async def history(session: Session, path: str) -> list[dict[str, Any]]:
    """Return the revisions that differ from the workload's template, newest first, each with the ``diff`` to it."""
    workload = await session.client.json("GET", path)
    current = dump_yaml(workload["spec"]["template"]).splitlines()
    entries = []
    for number, snapshot in reversed((await revisions(session, workload)).items()):
        template = restored_template(snapshot)
        lines = difflib.unified_diff(current, dump_yaml(template).splitlines(), lineterm="")
        diff = list(lines)[2:]  # without the file names
        if diff:
            images = ", ".join(container["image"] for container in template["spec"]["containers"])
            cause = meta.annotations(snapshot).get(CHANGE_CAUSE) or images
            entries.append({"number": number, "cause": cause, "diff": diff})
    return entries


async def roll_back(session: Session, path: str, uid: str, revision: int) -> Any:
    """Give the workload at ``path`` the pod template of one of its revisions, and return it."""
    workload = await session.client.json("GET", path)
    if workload["metadata"]["uid"] != uid:
        raise CliError(f"{meta.name(workload)} was deleted and created again, so nothing was changed")
    if workload["spec"].get("paused"):
        raise CliError(f"It is paused. Resume it first: mk8s rollout resume {Ref.from_object(workload).arguments}")
    snapshot = (await revisions(session, workload)).get(revision)
    if snapshot is None:
        raise CliError(f"revision {revision} is no longer in the history")
    patch = [{"op": "test", "path": "/metadata/uid", "value": uid}, *undo_patch(workload, snapshot)]
    params = {"fieldManager": "mk8s-dashboard"}
    return await session.client.json("PATCH", path, body=patch, content_type=JSON_PATCH, params=params)
