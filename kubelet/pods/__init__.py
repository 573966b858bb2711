"""The pod workers.

Start with :mod:`.worker` (one pod's lifecycle); :mod:`.dispatcher` admits pods and feeds the workers.
"""
