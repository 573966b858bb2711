"""Liveness, readiness and startup probes. Upstream: ``pkg/kubelet/prober``.

:mod:`.manager` schedules probes and applies thresholds, :mod:`.handlers` executes them, and :mod:`.results` caches
the results.
"""
