"""Integration with the host: networks, mounts, preflight checks, systemd scopes and Docker engine discovery."""
