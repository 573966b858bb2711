"""Kubernetes API types and the pure functions on them, shared by every component. Upstream: ``k8s.io/apimachinery``.

Read in this order: ``resources`` (the table of kinds), ``meta`` (names, owners, conditions), ``schema`` (structural
schemas and decoding), ``errors`` (``Status`` and field errors). Then ``selectors``, ``quantity``, ``patch``,
``table`` and ``duration``.

Messages, canonical forms and limits match upstream's, because clients and users rely on them.
"""
