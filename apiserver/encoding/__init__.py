"""Chooses and writes a body's encoding. ``negotiation`` reads the Accept header, and ``pieces`` joins large bodies."""
