"""What several controllers share. Upstream: ``pkg/controller`` and ``pkg/controller/util``."""
