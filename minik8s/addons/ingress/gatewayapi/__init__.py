"""The Gateway API: Gateways with an address each, and the HTTPRoutes that attach to them.

Loaded once its definitions are in the cluster. Read :mod:`.matching` (which rule a request meets) and :mod:`.rules` (what that
rule does), then :mod:`.attaching` (which routes a listener takes, and what everybody is told): all are pure. :mod:`.controller` feeds
them, and listens.
"""

GROUP = "gateway.networking.k8s.io"
CONTROLLER = "minik8s.io/gateway"
