"""Authentication by client certificate, front proxy or bearer token. Upstream: ``k8s.io/apiserver/pkg/authentication``.
"""
