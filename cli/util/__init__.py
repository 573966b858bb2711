"""Flag parsing, client configuration and the session that commands share. Upstream: ``k8s.io/kubectl/pkg/cmd/util``."""
