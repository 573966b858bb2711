"""Structural schemas of custom resources. Upstream: ``pkg/apiserver/schema`` in apiextensions-apiserver.

``check`` validates a CRD's schema; ``Structural`` prunes, defaults and validates objects by it.
"""

from minik8s.apiserver.extensions.schema.check import check, validate_root_with_status
from minik8s.apiserver.extensions.schema.fieldpath import find_field
from minik8s.apiserver.extensions.schema.invariants import validate_structural
from minik8s.apiserver.extensions.schema.structural import Structural

__all__ = ["Structural", "check", "find_field", "validate_root_with_status", "validate_structural"]
