"""The API server's keys in the store whose values are not objects, relative to its prefix, such as ``/registry/``.

Programs that read the store directly skip these. So the API server must define every such key here.
"""

#: Followed by the address of an API server that is running.
MASTER_LEASES = "masterleases/"
#: Followed by an allocated port.
NODE_PORTS = "ranges/servicenodeports/"
#: Written only to bring the store's revision to every watch.
PROGRESS_MARK = "minik8s-progress/mark"
#: The prefix of what the API servers share while tracing is on, and of the keys that switch it on.
TRACING = "minik8s-tracing/"
TRACING_SWITCHES = f"{TRACING}on/"

#: The prefixes of all such keys. ``ranges/`` also has the allocation bitmaps in a store that upstream has written.
NOT_OBJECTS = (MASTER_LEASES, "ranges/", PROGRESS_MARK, TRACING)
