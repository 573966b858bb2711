"""The ingress controller, and the proxy that it leads: HTTP and HTTPS from outside to the Services that Ingresses name.

Read in this order: :mod:`.routes` (Ingresses -> who answers for a host and a path; pure), :mod:`.backends` (a Service's port -> an
endpoint), :mod:`.heads` (what of a message's head is passed on; pure), :mod:`.downstream` and :mod:`.upstream` (connections of clients
and to endpoints), :mod:`.component` (informers around all that).

A proxy of our own, since a package that everybody would have to install first serves nobody; it speaks HTTP/1.1. What one side said is
never copied to the other: a head is parsed, and written anew from its parts with a framing of ours. So no two can differ about where
a message ends.
"""
