"""Recognizes what an earlier release has started, so that an upgrade neither restarts nor fails it.

The reads of older files that must stay beside their subject have the mark ``# stored by <=``.
"""

from minik8s.kubelet.criapi import Container, PodSandbox

#: On each sandbox since 0.8.0.
SANDBOX_ANNOTATIONS = {"minik8s.io/sandbox.format": "2"}
#: On each container since 0.8.0.
CONTAINER_ANNOTATIONS = {"minik8s.io/container.memoryLimited": "true"}


def is_exempt(sandbox: PodSandbox) -> bool:
    """Return whether a sandbox is of release 0.7.0 or earlier.

    It keeps the order of its addresses, is not replaced for having none, and its pod is not admitted again.
    """
    return not SANDBOX_ANNOTATIONS.keys() <= sandbox.annotations.keys()


def is_memory_limited(container: Container) -> bool:
    """Return whether a container's memory limits hold without cgroups. One of 0.7.0 may be far above them."""
    return CONTAINER_ANNOTATIONS.keys() <= container.annotations.keys()
