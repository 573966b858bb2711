"""The pod lifecycle event generator (PLEG) and its cache of runtime state. Upstream: ``pkg/kubelet/pleg``."""
