"""Distributed tracing: the hooks that components call, the spans that they record, and their export."""
