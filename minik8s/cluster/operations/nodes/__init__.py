"""Finds, enters and removes nodes and machines, and brings them settings, files and images."""
