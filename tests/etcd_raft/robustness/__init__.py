"""Robustness tests: run real members under injected faults, record histories and validate the guarantees.

``links`` proxies and partitions peer traffic, ``failing_disk`` fails syncs, and ``faults`` has the scenarios.
``traffic`` writes, reads and watches, recording into ``history``. ``model`` and ``checker`` check linearizability,
and ``watch_guarantees`` the watches. ``planted`` injects bugs to prove that the checks catch them.
"""
