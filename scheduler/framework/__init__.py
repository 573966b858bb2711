"""The plugins' interface, and the types that it passes. Upstream: ``pkg/scheduler/framework``."""
