"""API Priority and Fairness (KEP-1040): queues and rejects requests under overload.

``schemas`` classifies requests into flows, ``queues`` implements a priority level's seats and fair queuing, and
``control`` applies both to requests. ``defaults`` holds the default configuration.

Upstream: ``k8s.io/apiserver/pkg/util/flowcontrol``.
"""

from minik8s.apiserver.flowcontrol.control import FlowControl

__all__ = ["FlowControl"]
