"""Loads and validates a KubeSchedulerConfiguration, with one-line error messages."""

import copy
from typing import Any

from pydantic import ValidationError

from minik8s.componentbase.upstream import fields as upstream_fields
from minik8s.scheduler.configuration.profiles import enabled_plugins
from minik8s.scheduler.configuration.schema import Configuration

#: Configuration fields that correspond to command-line flags.
_FLAGS = {
    "clientConnection": {"kubeconfig": "kubeconfig"},
    "leaderElection": {
        "leaderElect": "leader-elect",
        "leaseDuration": "leader-elect-lease-duration",
        "renewDeadline": "leader-elect-renew-deadline",
        "retryPeriod": "leader-elect-retry-period",
        "resourceName": "leader-elect-resource-name",
        "resourceNamespace": "leader-elect-resource-namespace",
    },
}


def read(document: dict[str, Any]) -> Configuration:
    """Validate a configuration document. Raises ValueError listing all problems."""
    try:
        configuration = Configuration.model_validate(_implemented(document))
    except ValidationError as error:
        raise ValueError("; ".join(_format_error(problem) for problem in error.errors())) from None
    for profile in configuration.profiles:
        enabled_plugins(profile)
    return configuration


def _implemented(document: dict[str, Any]) -> dict[str, Any]:
    """Check upstream's other fields against the scheduler's table, and return the document without them."""
    remaining = copy.deepcopy(document)
    for path, setting, value in upstream_fields.walk("scheduler", document):
        group, _, field = path.rpartition(".")
        if setting is not None and setting.status != "implemented" and group in ("", *_FLAGS):
            upstream_fields.check(setting, value)
            del (remaining[group] if group else remaining)[field]
    return remaining


def flags(document: dict[str, Any]) -> dict[str, Any]:
    """Return the command-line flag values that a validated configuration document sets."""
    return {
        flag: document[section][field]
        for section, fields in _FLAGS.items()
        for field, flag in fields.items()
        if field in (document.get(section) or {})
    }


def _format_error(error: Any) -> str:
    field_path = ".".join(map(str, error["loc"]))
    if error["type"] == "extra_forbidden":
        return f"{field_path} is not supported"
    return f"{field_path}: {error['msg'].removeprefix('Value error, ')}" if field_path else error["msg"]
