"""The part of ``mk8s`` that starts and operates a test's cluster. The pytest plugin is its client.

Tests run on the user's Python, which may lack packages that a cluster needs (:mod:`minik8s.installer.program`). So
the plugin itself only talks to the Kubernetes API. For all else, each :class:`testing.Cluster` starts this server.

The server's standard input is a Unix socket, over which the client sends one end of a new socket pair for each
session. A thread serves each session, so any thread of a test may call. ``cluster.kill("scheduler")`` is::

    -> {"number": 1, "operation": "kill", "arguments": ["/home/u/.mk8s/.temporary/x1/test", "scheduler", 9]}
    <- {"number": 1, "result": 4711}

Before its result or ``error``, an operation may send a ``callback``, which names a function of the test and gets a
reply. Client and server are always the same release, so the protocol can change freely.

When the test's process ends in any way, that socket closes, and the server removes the cluster.

- :mod:`.__main__`: the sessions, and the temporary home
- :mod:`.operations`: what a session can do
- :mod:`.crashpoints`: ``explore_crashes``
"""
