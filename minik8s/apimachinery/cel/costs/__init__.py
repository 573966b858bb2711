"""What an expression may cost at worst, told from its text and the schema of what it looks at, before it ever runs.

A port of the rules of cel-go's ``checker/cost.go`` and of Kubernetes' ``cel/library/cost.go``, in the same units, for definitions that
a Kubernetes cluster refuses are to be refused here. It is no bound on time: that is what budgets are for (``cel/errors.py``).

``worst`` walks the checked tree (``estimate.py``). It asks ``sizes.py`` how large the schema lets a value be and ``calls.py`` what a
function costs for arguments of a size. All of them reckon in ``Bounds``.
"""

from minik8s.apimachinery.cel.costs.bounds import MOST, times
from minik8s.apimachinery.cel.costs.estimate import worst
from minik8s.apimachinery.cel.costs.sizes import MAX_REQUEST, Shape, shape

__all__ = ["MAX_REQUEST", "MOST", "Shape", "shape", "times", "worst"]
