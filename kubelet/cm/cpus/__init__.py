"""The CPU manager: exclusive CPUs under ``--cpu-manager-policy=static``. Upstream: ``pkg/kubelet/cm/cpumanager``.

A container of a Guaranteed pod that requests whole CPUs gets them exclusively; all others run in the shared pool,
which shrinks and grows accordingly. :mod:`.cpuset` parses and formats CPU lists, :mod:`.assignment` picks CPUs,
:mod:`.checkpoint` persists the choice across restarts, and :mod:`.manager` applies it.
"""
