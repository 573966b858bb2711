"""The Node object: :mod:`.machine` inspects the host, :mod:`.status` builds the status, :mod:`.registration` posts it,
and :mod:`.lease` is the heartbeat.
"""
