"""Computes what must be rewritten when a cluster's keys, directory or subnet change."""
