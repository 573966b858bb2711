"""Liveness, readiness and startup probes. :mod:`.manager` schedules and counts, :mod:`.handlers` asks, :mod:`.results` remembers."""
