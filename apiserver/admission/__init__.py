"""Admission plugins, which mutate or reject an object between decoding and the kind's validation.

``chain`` runs them, ``plugins`` lists them in upstream's order, and each plugin is a module. Upstream:
``plugin/pkg/admission``.
"""

from minik8s.apiserver.admission.chain import Attributes, Chain, Plugin

__all__ = ["Attributes", "Chain", "Plugin"]
