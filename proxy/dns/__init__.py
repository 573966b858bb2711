"""The cluster DNS server that runs on every node, in place of CoreDNS.

It answers for Services and endpoints from memory and forwards other names to the node's resolvers. The proxy already
watches Services and EndpointSlices, so this needs no extra process and keeps working while the API server is down.
:mod:`proxy.dns.zone` maps a name and type to records, :mod:`proxy.dns.message` parses queries and encodes responses,
:mod:`proxy.dns.forwarder` queries upstream resolvers, and :mod:`proxy.dns.server` listens and enforces limits.
"""
