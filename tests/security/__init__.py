"""Attacks, each a test that says in one sentence what nobody can do: from a pod, as a tenant, with an image, on the network.

``docs/design/security.md`` says what is promised to whom. An attack on one function stands here too when the hole was there; what a
component does in the ordinary case is tested in that component's folder.
"""
