"""What is known about a cluster, as typed records that form a graph of what depends on what.

:mod:`.store` holds what has been read, and :mod:`.graph` defines the vertices and edges. The modules imported here
define the vertices of each family of kinds. The others parse and evaluate: names, logs, policies, routes and so on.
No module here decides what is a fault; :mod:`..rules` does.
"""

from minik8s.diagnosis.facts import access, cluster, federation, gateways, network, pods, storage, workloads

__all__ = ["access", "cluster", "federation", "gateways", "network", "pods", "storage", "workloads"]
