"""In-place pod resize (KEP-1287), requested through ``pods/NAME/resize``.

A pod has desired resources (its spec), allocated resources (accepted by this node) and actual resources (applied to
each container). :mod:`.allocation` persists the last two across restarts, :mod:`.plan` is the pure policy, and
:mod:`.resizer` applies and reports.
"""
