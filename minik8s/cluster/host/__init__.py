"""Integration with the host: preflight checks, systemd units and Docker engine discovery."""
