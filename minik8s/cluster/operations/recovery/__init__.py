"""Saves and restores a cluster's data, and replaces its keys and certificates."""
