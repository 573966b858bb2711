"""Estimate the worst-case cost of a CEL expression statically, from its AST and the schema of its variables.

This ports the rules and units of cel-go's ``checker/cost.go`` and Kubernetes' ``cel/library/cost.go``, so that we
reject the same definitions as upstream. The estimate does not limit evaluation; the run-time cost budget in
``cel/errors.py`` does.

``estimate.py`` walks the checked AST, ``sizes.py`` derives maximum sizes from the schema, and ``calls.py`` has the
cost of each function. All costs and sizes are (minimum, maximum) intervals, of the class ``Bounds``.
"""

from minik8s.apimachinery.cel.costs.bounds import MOST, times
from minik8s.apimachinery.cel.costs.estimate import estimate_cost
from minik8s.apimachinery.cel.costs.sizes import MAX_REQUEST, Shape, shape

__all__ = ["MAX_REQUEST", "MOST", "Shape", "estimate_cost", "shape", "times"]
