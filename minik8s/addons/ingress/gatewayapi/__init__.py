"""The Gateway API: Gateways with an address each, and the HTTPRoutes that attach to them.

Imported once its CRDs are installed. Read :mod:`.matching` (which rule matches a request) and :mod:`.rules` (what
the rule does), then :mod:`.attachment` (which routes a listener accepts, and their conditions): all are pure.
:mod:`.controller` watches the objects and listens.
"""

GROUP = "gateway.networking.k8s.io"
CONTROLLER = "minik8s.io/gateway"
