"""Gives containers their CPUs, devices and huge pages. Upstream: the container manager, ``pkg/kubelet/cm``."""
