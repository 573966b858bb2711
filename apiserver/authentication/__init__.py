"""Authentication by client certificate, front proxy or bearer token. Upstream: ``pkg/authentication``."""
