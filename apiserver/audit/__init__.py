"""Audit logging as ``audit.k8s.io/v1`` events. Upstream: ``k8s.io/apiserver/pkg/audit``.

``policy`` decides what to log, ``auditor`` applies it for ``filters.audit``, and ``event`` builds the events.
``log`` and ``webhook`` are the backends. Nothing here is imported without ``--audit-policy-file``.
"""
