"""Starts a whole cluster on this host, supervises it and removes it. The role of kubeadm and kind.

Components run as separate processes, configured only by flags; this package imports none of their code. Read in this
order:

- :mod:`.home`, :mod:`.spec`: a cluster's state directory and its ``cluster.json``
- :mod:`.plan`: a pure function from the spec to processes and their flags
- :mod:`.supervisor` and :mod:`.processes`: start, watch and restart those processes
- :mod:`.lifecycle`: ``up``, ``down``, ``status``, ``upgrade``
- :mod:`.certs`, :mod:`.networking`, :mod:`.host`: certificates, node networks, preflight checks and systemd
- :mod:`.config`: ``up --config``; :mod:`.machines`: clusters of several hosts

:mod:`.supervisor`, :mod:`.credentials`, :mod:`.temporary`, :mod:`.pki` and :mod:`.composed` are run with ``python
-m``. Running clusters and Compose files name them, so they must not move.
"""


class ClusterError(Exception):
    """An error to show to the user: the message says what failed and how to fix it."""
