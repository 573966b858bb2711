"""Serves the resource metrics API, ``metrics.k8s.io/v1beta1``: current node and pod usage, scraped from the kubelets on
demand.

This is a built-in substitute for metrics-server; an APIService that names a Service overrides it.

- ``api`` answers clients.
- ``collector`` calls the kubelets.
- ``scrape`` parses a kubelet's metrics, without I/O.
- ``metrics`` builds the API objects, without I/O.
"""
