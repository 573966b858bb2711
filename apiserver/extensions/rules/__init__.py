"""CEL validation rules of custom resources (``x-kubernetes-validations``). Upstream: ``pkg/apiserver/schema/cel`` in
apiextensions-apiserver.

``rules(schema)`` returns the validator for a kind's objects, or None if the schema has no rules. ``validate_rules``
checks the rules themselves when a CRD is written.
"""

from minik8s.apiserver.extensions.rules.compilation import validate_rules
from minik8s.apiserver.extensions.rules.validator import Rules, rules

__all__ = ["Rules", "rules", "validate_rules"]
