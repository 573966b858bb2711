"""The former location of :mod:`apimachinery.cron`, kept for importers."""

from minik8s.apimachinery.cron import Bounds, problem

__all__ = ["Bounds", "problem"]
