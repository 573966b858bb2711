"""Code that all components share: flags, logging, health and metrics endpoints, graceful shutdown. Upstream:
``k8s.io/component-base``.

:mod:`componentbase.process` shows the shape of a component's ``main``.
"""
