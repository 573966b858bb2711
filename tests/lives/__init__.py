"""A model-based test of what we designed ourselves: the commands that operate a cluster, where they meet and fail.

A *life* is a cluster with some features, and the steps that a user takes with it until the purge. This one restores a
rootless cluster's backup as a copy, and presses Ctrl-C during that::

    rootless registry: backup-save backup-copy/ctrl-c@7

The model knows what the cluster should hold after each step. Read the modules in this order:

- :mod:`.guarantees` states what must hold, and :mod:`.checks` compares the machine with the :mod:`.model`.
- :mod:`.features`, :mod:`.operations` and :mod:`.faults` are what :mod:`.scripts` draws a life from.
- :mod:`.player` takes the steps with the real command line, inside a :mod:`.sandbox`.
- :mod:`.omissions` says why the other commands and settings are not in the model.

docs/contributing/test-suite.md explains how to run it.
"""
