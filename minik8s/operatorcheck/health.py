"""Reads from a sample's status whether its operator says that it works."""

import re

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object

#: How kopf's record of a handler begins, whatever prefix its annotation has.
KOPF_PROGRESS = '{"started":'
_KOPF_ERROR = re.compile(r'"success":false.*"message":"((?:[^"\\]|\\.){1,200})')
GOOD_CONDITION = re.compile(r"Ready|Available|Healthy|Synced|Reconciled|ReconcileSuccess")
_BAD_CONDITION = re.compile(r"Degraded|Stalled|.*(Failed|Failure|Error)")
_BAD_PHASE = re.compile(r"(?i).*(fail|error|invalid|degraded).*|pending|not ?ready")
_UNDER_WAY = re.compile(r"(?i)(creat|initiali[sz]|provision|start|deploy|bootstrapp)ing")


def complaint(obj: Object) -> str:
    """Return what a sample says is wrong, such as ``Ready=False (SecretNotFound)``; nothing if it has no complaint."""
    for key, value in meta.annotations(obj).items():
        if value.startswith(KOPF_PROGRESS) and (error := _KOPF_ERROR.search(value)):
            return f"the handler {key.rpartition('/')[2]} fails ({error[1]})"
    match obj.get("status"):
        case {"kopf": {"progress": dict(progress)}}:
            for name, handler in progress.items():
                if isinstance(handler, dict) and handler.get("message") and not handler.get("success"):
                    return f"the handler {name} fails ({handler['message']})"
    return _status_complaint(obj.get("status"))


def stage(obj: Object) -> str:
    """Return how a sample's status says that its creation is under way; nothing if it does not."""
    status = obj.get("status")
    fields = (
        {f"status.{key}": value for key, value in status.items()} if isinstance(status, dict) else {"status": status}
    )
    return next((f"{path} is {value}" for path, value in fields.items() if _UNDER_WAY.fullmatch(str(value))), "")


def _status_complaint(status: object) -> str:
    """A workload that has run to its end is not ready either, and that is no complaint."""
    if not isinstance(status, dict):
        return ""
    listed = status.get("conditions")
    conditions = [each for each in listed if isinstance(each, dict)] if isinstance(listed, list) else []
    true_types = {str(condition.get("type")) for condition in conditions if condition.get("status") == "True"}
    if status.get("phase") == "Succeeded" or not true_types.isdisjoint(("Ready", "Complete", "Completed", "Succeeded")):
        return ""
    for condition in conditions:
        name = str(condition.get("type"))
        is_lacking = GOOD_CONDITION.fullmatch(name) and condition.get("status") in ("False", "Unknown")
        if is_lacking or (_BAD_CONDITION.fullmatch(name) and name in true_types):
            cause = ": ".join(str(condition[key]) for key in ("reason", "message") if condition.get(key))
            return f"{name}={condition['status']}" + (f" ({cause})" if cause else "")
    for key in ("phase", "state"):
        if isinstance(status.get(key), str) and _BAD_PHASE.fullmatch(status[key]):
            return f"status.{key} is {status[key]}"
    return ""
