"""The ingress controller and its reverse proxy: routes external HTTP and HTTPS to Services.

Read in this order: :mod:`.routes` (host and path to Service; pure), :mod:`.backends` (Service port to endpoint),
:mod:`net.http1.parser` (bytes to messages; pure), :mod:`.heads` (which headers are forwarded; pure),
:mod:`.downstream` and :mod:`.upstream` (client and backend connections), :mod:`.component` (the process).
:mod:`.annotations` translates the annotations of ingress-nginx.

The HTTP/1.1 proxy is built in, so that nothing else need be installed. It never copies raw messages: it parses each
*head* (start line and headers) and serializes it again with its own framing, which prevents request smuggling.
"""
