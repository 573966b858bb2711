"""What is stored about a cluster. Start at :mod:`.home`, its directory.

- :mod:`.spec` is ``cluster.json``. :mod:`.config` has its settings, and :mod:`.variants` the kinds of cluster.
- :mod:`.pidfile`, :mod:`.inventory` and :mod:`.origin` record its processes, its files and where it last ran.
- :mod:`.selection` and :mod:`.target` find the cluster that a command means.
"""
