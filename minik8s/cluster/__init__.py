"""Creates, operates and removes clusters. The role of kubeadm and kind.

Components run as separate processes, configured only by flags; this package imports none of their code. Each part
imports only those before it:

- :mod:`.state`: a cluster's directory, its inventory, and its spec with the role, the store and the layout
- :mod:`.planning`: from a cluster file to a spec, and from the spec to components and their flags
- :mod:`.certs`: certificates and kubeconfigs
- :mod:`.host`: networks, mounts, systemd and preflight checks
- :mod:`.processes`: the parts of :mod:`.supervisor`, a program that running clusters know by this name
- :mod:`.machines`: tokens and routes for clusters of several hosts
- :mod:`.providers`: the three ways to run a plan, behind a life cycle and a few small interfaces
- :mod:`.migrations`: the ordered list of what converts the data of earlier releases
- :mod:`.operations`: ``up``, ``down``, ``status``, ``backup`` and the other commands

:mod:`.progress` and :mod:`.deadline` serve every long wait.
"""

from minik8s.util.errors import ClusterError

__all__ = ["ClusterError"]
