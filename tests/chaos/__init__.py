"""Fault injection on a cluster of three hosts, and the guarantees that must hold after recovery.

``machines`` sets up the three control planes; ``faults`` holds the faults, injected one at a time from a seed;
``load`` is the workload, with writers that record acknowledged writes; ``guarantees`` checks the result.
"""
