"""Validates pods and object metadata, for the API server and for the kubelet's static pods.

Start with ``pod_rules``. ``rules`` has the tables in which the API server's other kinds are validated too. Upstream:
``pkg/apis/core/validation``.
"""
