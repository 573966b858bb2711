"""Translates Ingresses with other controllers' annotations into routes. Upstream: ingress-nginx's
``internal/ingress/annotations`` and ``nginx.tmpl``.

:mod:`.settings` parses the annotations that are honoured, :mod:`.services` adds what depends on a Service, and
:mod:`.unsupported` judges the rest. :mod:`.rule` turns a request into the same :class:`RouteAction` as an HTTPRoute
does, with :mod:`.patterns`, :mod:`.cors`, :mod:`.htpasswd`, :mod:`.ratelimit` and :mod:`.snippet`. :mod:`.table` orders
the paths of a host as nginx would.

No value is ever pasted into a configuration, and every user's pattern runs in RE2.
"""
