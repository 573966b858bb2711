"""Finds a client's server and credentials. Upstream: ``client-go/tools/clientcmd``."""
