"""Allocates ClusterIPs and NodePorts for Services, uniquely across all API servers.

Each allocation is a store key created in the Service's own transaction, so two servers cannot take the same one and
a crash leaks nothing. Upstream: ``pkg/registry/core/service/ipallocator`` and ``portallocator``.
"""

from minik8s.apiserver.allocators.services import ServiceAllocator

__all__ = ["ServiceAllocator"]
