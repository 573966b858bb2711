"""The DRA allocator (structured parameters): chooses devices on a node for a pod's claims. Imported with the first such
pod.

:mod:`.pools` lists the devices that a node can access, :mod:`.requests` parses a claim, :mod:`.allocator` finds the
first devices that satisfy it, and :mod:`.results` builds the allocation. :mod:`.matching` caches CEL selector
results. All read :class:`scheduler.devices.Devices`.
"""
