"""CPUs that one container has alone: ``--cpu-manager-policy=static``.

A container of a Guaranteed pod that asks for whole CPUs gets them; all others share the rest, which shrinks and grows under them.
:mod:`.cpuset` reads and writes lists of CPUs, :mod:`.assignment` says which ones a pod gets, :mod:`.checkpoint` keeps that over
restarts, :mod:`.manager` acts.
"""
