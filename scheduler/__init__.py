"""The scheduler: assigns a node to every pending pod. Upstream: ``pkg/scheduler``.

Pods wait in a queue (:mod:`scheduler.backend.queue`); the loop (:mod:`scheduler.loop`) pops them one at a time and runs
the algorithm (:mod:`scheduler.algorithm`): *filter* the nodes, *score* the feasible ones, pick one of the best at
random. Filters and scores are plugins (:mod:`scheduler.framework.interface` defines the interface,
:mod:`scheduler.plugins` holds upstream's default profile). They read a cache of nodes and pods
(:mod:`scheduler.backend.cache`) that informers keep current (:mod:`scheduler.eventhandlers`). When no node fits,
:mod:`scheduler.preemption` looks for lower-priority pods to evict.

:mod:`scheduler.configuration` adds profiles, plugin arguments and extenders from ``--config``.

Queue, cache, plugins, algorithm and preemption are pure: no sockets, no clock of their own. Read
:mod:`scheduler.algorithm` first.
"""
