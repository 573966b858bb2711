"""The HTTPS port: ``server`` accepts connections for the application, and ``checks`` lists the health checks.

Upstream: ``k8s.io/apiserver/pkg/server``.
"""
