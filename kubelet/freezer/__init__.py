"""Freezes the containers that can write to the volumes which ``mk8s backup save`` copies. Upstream has no counterpart.

:mod:`.server` speaks to the command, and decides what to freeze. :mod:`.processes` freezes without an engine.
"""
