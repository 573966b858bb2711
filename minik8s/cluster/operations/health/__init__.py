"""Finds out whether a cluster works, and why not, for ``status`` and for the operations that wait for it."""
