"""The default provider: every component is a process of :mod:`cluster.supervisor`, on this host.

Read :mod:`.provider` and its :mod:`.parts` first. :mod:`.provision` lists the steps of a start, and
:mod:`providers.teardown` those of a stop. The kubeadm layout builds on this package.
"""
