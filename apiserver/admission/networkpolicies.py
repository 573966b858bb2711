"""Refuses a new NetworkPolicy in a cluster whose nodes cannot filter traffic. Upstream would store it.

A stored policy can still be changed and deleted. The kubelets start no pod that it selects.
"""

from typing import override

from minik8s.api.policies import SWITCH_OFF
from minik8s.apiserver.admission.chain import Attributes, Plugin


class RefuseNetworkPolicies(Plugin):
    handles = frozenset({"CREATE"})
    resources = frozenset({"networkpolicies"})

    @override
    async def validate(self, attributes: Attributes) -> None:
        if attributes.resource.group == "networking.k8s.io":
            raise attributes.forbidden(f"this cluster's nodes cannot enforce it; mk8s doctor says why. {SWITCH_OFF}")
