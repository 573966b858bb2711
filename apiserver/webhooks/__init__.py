"""Calls the admission and conversion webhooks that a ``clientConfig`` names.

``client`` makes the size- and time-limited HTTPS calls; ``services`` resolves a Service without DNS. Both are
imported on first use. ``generic`` calls the webhooks that a kubeconfig names, such as those for authentication.
"""
