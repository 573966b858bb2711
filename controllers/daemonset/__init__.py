"""The DaemonSet controller: runs one pod on every eligible Node. Upstream: ``pkg/controller/daemon``.

:mod:`~controllers.daemonset.placement` decides which Nodes are eligible and builds their pods,
:mod:`~controllers.daemonset.plan` compares that with the existing pods, :mod:`~controllers.daemonset.controller`
watches and writes.
"""
