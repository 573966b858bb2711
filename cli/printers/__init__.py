"""Output formats: tables, YAML, JSON, JSONPath and Go templates. Upstream: ``k8s.io/cli-runtime/pkg/printers``."""
