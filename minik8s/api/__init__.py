"""What several components know about single kinds. Upstream: ``pkg/apis`` and ``k8s.io/component-helpers``."""
