"""The three ways to run a plan, behind :class:`.interface.Provider`. Upstream: kind's ``providers``.

- :mod:`._supervised`: every component is a process of the supervisor
- :mod:`._kubeadm`: the supervisor runs the kubelets, and they run the rest in pods
- :mod:`.compose`: every component is a service of ``docker-compose.yml``

:func:`.registry.provider_of` returns a cluster's.
"""
