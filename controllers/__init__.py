"""The controller manager: one process, one module or package per controller, active while it holds the leader Lease.

A controller watches through shared informers and reconciles one key at a time: it reads desired and observed state
from the caches, lets a pure function decide (``plan``, ``status``, ``reconcile``...), then writes through the API.
The only state kept between syncs that cannot be read from the API again is expectations: writes that the cache does
not show yet.

Read in this order: :mod:`controllers.loop` (the base class), :mod:`controllers.replicaset` (the simplest complete
controller), :mod:`controllers.deployment`, :mod:`controllers.garbagecollector`; :mod:`controllers.registry` lists
them all. Upstream: ``pkg/controller``.
"""
