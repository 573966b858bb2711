"""Reads and writes JSON, YAML, image names and terminal text, with limits for untrusted input."""
