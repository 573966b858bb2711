"""Code that all components share and that knows no Kubernetes object. Upstream: ``k8s.io/component-base``.

These modules make a process a component: its flags, logs, health endpoints, clock and shutdown. Read :mod:`.process`
first, which shows the shape of a component's ``main``.
"""
