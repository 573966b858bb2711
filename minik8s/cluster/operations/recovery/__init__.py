"""Saves and restores a cluster's data, repairs its store, and replaces its keys and certificates."""
