"""The registry strategies, which define each kind's defaults, validation, table columns and selectable fields.
Upstream: ``pkg/registry``.

``STRATEGIES`` has one ``Strategy`` for each built-in API resource. ``strategy`` defines the interface that the
handlers call, and ``kinds`` implements it for each kind. Everything here is a pure function of objects; allocation,
storage and admission are elsewhere.
"""

from minik8s.apimachinery.resources import RESOURCES, Resource
from minik8s.apiserver.registry.kinds import BY_KIND, BY_VERSION, Conversion
from minik8s.apiserver.registry.strategy import Strategy

# The strategy of every resource in the resource table, so that callers need no fallback.
STRATEGIES: dict[Resource, Strategy] = {r: BY_KIND.get(r.kind, Strategy)(r) for r in RESOURCES}

# Conversions for the resources that are stored in another version.
CONVERSIONS: dict[Resource, Conversion] = {
    r: BY_VERSION[r.group, r.version] for r in RESOURCES if r.stored and r.stored_api_version != r.api_version
}

__all__ = ["CONVERSIONS", "STRATEGIES", "Conversion", "Strategy"]
