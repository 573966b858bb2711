"""The former location of :mod:`apimachinery.cron`, kept for importers."""

from minik8s.apimachinery.cron import Schedule, ScheduleError

__all__ = ["Schedule", "ScheduleError"]
