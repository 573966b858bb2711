"""What the scheduler remembers between cycles. Upstream: ``pkg/scheduler/backend``."""
