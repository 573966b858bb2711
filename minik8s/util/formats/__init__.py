"""Reads and writes JSON, YAML and terminal text, with limits for untrusted input."""
