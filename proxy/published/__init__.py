"""Publishes node ports on the host, for ``extraPortMappings`` in the cluster's configuration."""
