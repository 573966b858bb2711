"""What a node does before its machine goes down: it ends its pods in order, and the machine waits for that.

:mod:`~kubelet.shutdown.logind` hears of it, :mod:`~kubelet.shutdown.phases` says who has how long,
:mod:`~kubelet.shutdown.manager` does it. Only a kubelet with ``--shutdown-grace-period`` asks for any of this.
"""
