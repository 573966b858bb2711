"""The iptables mode. :mod:`proxy.rules` generates its rules. Upstream: ``pkg/proxy/iptables``."""
