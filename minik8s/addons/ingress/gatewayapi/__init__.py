"""Implements the Gateway API: gives each Gateway an address, and routes its traffic by the attached HTTPRoutes.

This package is imported only once the Gateway API CRDs are installed. Read :mod:`.matching` (which rule matches a
request) and :mod:`.rules` (what the rule does), then :mod:`.attachment` (which routes a listener accepts, and their
conditions); none of them does I/O. :mod:`.controller` watches the objects and opens the listening sockets.
"""

GROUP = "gateway.networking.k8s.io"
CONTROLLER = "minik8s.io/gateway"
