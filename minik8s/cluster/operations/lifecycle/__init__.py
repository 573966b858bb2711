"""Creates, starts, resizes, upgrades and stops a cluster, and joins machines to it.

- :mod:`.up` is the package to read first. :mod:`.kind`, :mod:`.temporary` and :mod:`.booting` are built on it.
- :mod:`.reaper` removes a temporary cluster whose owner has gone.
- :mod:`.down` stops a cluster, and :mod:`.orphans` finds what still runs of one whose directory is gone.
"""
