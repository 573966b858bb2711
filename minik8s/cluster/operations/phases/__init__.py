"""The phases from which the operations make their lists.

- :mod:`.start` has those of ``up``, and :mod:`.verify` the one that all operations share.
- :mod:`.reconfiguration`, :mod:`.editedflags` and :mod:`.rollout` have those of new settings.
"""
