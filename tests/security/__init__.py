"""Attacks from a pod, as a tenant, with an image and on the network. Each test names one thing that nobody can do.

``docs/design/security.md`` says what is promised to whom. A test of a single function belongs here if that function
had the vulnerability; a component's ordinary behaviour is tested in that component's folder.
"""
