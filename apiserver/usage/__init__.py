"""The resource metrics API, ``metrics.k8s.io/v1beta1``: current node and pod usage, scraped from the kubelets on
demand.

A built-in substitute for metrics-server; an APIService that names a Service overrides it. ``scrape`` parses a
kubelet's metrics and ``metrics`` builds the API objects, both purely; ``collector`` calls the kubelets; ``api``
serves clients.
"""
