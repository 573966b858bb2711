"""Admission of ResourceClaims: authorizes admin access to devices, and writes of a claim's allocation and device
status.
"""

from collections.abc import Iterator
from typing import Any, override

from minik8s.apimachinery import v1
from minik8s.apimachinery.errors import FieldError, forbidden_field, invalid
from minik8s.apiserver.admission.chain import Attributes, Plugin
from minik8s.apiserver.admission.lister import Lister
from minik8s.apiserver.authentication.user import User
from minik8s.apiserver.authorization.action import Action, forbidden
from minik8s.apiserver.authorization.authorizer import Authorizer

_ADMIN_LABEL = "resource.kubernetes.io/admin-access"
_NODE_NAME_EXTRA = "authentication.kubernetes.io/node-name"
_GROUP = "resource.k8s.io"
_CLAIMS = "resourceclaims"
_TEMPLATES = "resourceclaimtemplates"


class AdminAccess(Plugin):
    """Allows claims with admin access to devices only in namespaces that carry the admin-access label."""

    resources = frozenset({_CLAIMS, _TEMPLATES})

    def __init__(self, namespaces: Lister[v1.Namespace]) -> None:
        self._namespaces = namespaces

    @override
    async def validate(self, attributes: Attributes[Any]) -> None:
        if attributes.resource.group != _GROUP or attributes.obj is None:
            return
        if attributes.resource_path == f"{_CLAIMS}/status":
            path = "status.allocation.devices.results"
            granted = _allocated_admin_access(attributes.old)
            wants_admin = [] if any(granted) else _allocated_admin_access(attributes.obj)
        elif attributes.operation == "CREATE" and attributes.resource_path in (_CLAIMS, _TEMPLATES):
            path = "spec.devices.requests"
            claim: v1.ResourceClaim = attributes.obj
            template: v1.ResourceClaimTemplate = attributes.obj
            spec = claim["spec"] if attributes.resource_path == _CLAIMS else template["spec"]["spec"]
            wants_admin = _requests_admin_access(spec)
        else:
            return
        if True not in wants_admin:
            return
        labels = ((self._namespaces.get(attributes.namespace) or {}).get("metadata") or {}).get("labels") or {}
        if labels.get(_ADMIN_LABEL) != "true":
            why = f"admin access to devices requires the `{_ADMIN_LABEL}: true` label on the containing namespace"
            field_path = f"{path}[{wants_admin.index(True)}].adminAccess"
            raise invalid(attributes.resource, attributes.name, [forbidden_field(field_path, why)])


def _requests_admin_access(spec: v1.ResourceClaimSpec) -> list[bool]:
    requests = (spec.get("devices") or {}).get("requests") or ()
    return [bool((request.get("exactly") or {}).get("adminAccess")) for request in requests]


def _allocated_admin_access(claim: v1.ResourceClaim | None) -> list[bool]:
    allocation = ((claim or {}).get("status") or {}).get("allocation") or {}
    return [bool(result.get("adminAccess")) for result in (allocation.get("devices") or {}).get("results") or ()]


class ClaimStatus(Plugin):
    """Requires extra permissions to change a ResourceClaim's allocation (the scheduler's) or its device status (the
    driver's).
    """

    resources = frozenset({_CLAIMS})
    handles = frozenset({"UPDATE"})

    def __init__(self, authorizer: Authorizer) -> None:
        self._authorizer = authorizer

    @override
    async def validate(self, attributes: Attributes[v1.ResourceClaim]) -> None:
        if attributes.resource_path != f"{_CLAIMS}/status" or attributes.resource.group != _GROUP:
            return
        new = (attributes.obj or {}).get("status") or {}
        old = (attributes.old or {}).get("status") or {}
        errors: list[FieldError] = []
        if any(new.get(field) != old.get(field) for field in ("allocation", "reservedFor")):
            errors += await self._authorizer.resolve(lambda: list(self._binding_errors(attributes)))
        if new.get("allocation"):
            errors += await self._authorizer.resolve(lambda: list(self._device_errors(attributes, new, old)))
        if errors:
            raise invalid(attributes.resource, attributes.name, errors)

    def _binding_errors(self, attributes: Attributes[v1.ResourceClaim]) -> Iterator[FieldError]:
        action = Action(attributes.verb, _GROUP, _CLAIMS, "binding")
        if not self._authorizer.allows(attributes.user, action):
            needed = f'resource="{_CLAIMS}/binding", verb="{action.verb}" permission'
            why = f"changing status.allocation or status.reservedFor requires {needed}"
            yield forbidden_field("status.allocation", f"{why}: {forbidden(attributes.user, action).message}")

    def _device_errors(
        self, attributes: Attributes[v1.ResourceClaim], new: v1.ResourceClaimStatus, old: v1.ResourceClaimStatus
    ) -> Iterator[FieldError]:
        """Yield an error for each driver whose entries in ``status.devices`` the user changed without permission.

        The user needs the verb ``arbitrary-node:VERB`` on the driver. ``associated-node:VERB`` is enough for a pod
        that runs on the node from which the devices are allocated.
        """
        verbs = [f"arbitrary-node:{attributes.verb}"]
        if _runs_on_allocated_node(attributes.user, new["allocation"]):
            verbs.insert(0, f"associated-node:{attributes.verb}")
        devices = new.get("devices") or []
        old_devices = old.get("devices") or []
        changed = [device for device in devices if device not in old_devices] + [
            device for device in old_devices if device not in devices
        ]
        for driver in sorted({device["driver"] for device in changed}):
            actions = [Action(verb, _GROUP, _CLAIMS, "driver", attributes.namespace, driver) for verb in verbs]
            if not any(self._authorizer.allows(attributes.user, action) for action in actions):
                needed = f'resource="{_CLAIMS}/driver", verb="[{" ".join(verbs)}]" permission'
                why = f"changing status.devices requires {needed}: {forbidden(attributes.user, actions[0]).message}"
                yield forbidden_field("status.devices", why)


def _runs_on_allocated_node(user: User, allocation: v1.AllocationResult) -> bool:
    """Return whether the user is a pod's service account on the one node that has the allocated devices."""
    nodes = user.extra.get(_NODE_NAME_EXTRA) or ()
    if len(nodes) != 1 or not user.name.startswith("system:serviceaccount:"):
        return False
    requirement = {"key": "metadata.name", "operator": "In", "values": list(nodes)}
    return bool((allocation.get("nodeSelector") or {}).get("nodeSelectorTerms") == [{"matchFields": [requirement]}])
