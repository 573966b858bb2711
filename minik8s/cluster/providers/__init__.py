"""The three ways to run a plan, behind the interfaces of :mod:`.interface`. Upstream: kind's ``providers``.

- :mod:`.supervisor`: every component is a process of the supervisor
- :mod:`.kubeadm`: the supervisor runs the kubelets, and they run the rest in pods
- :mod:`.compose`: every component is a service of ``docker-compose.yml``

In each, ``provider`` starts, upgrades and stops the cluster, ``provision`` gives it what it needs for that, and
``parts`` has the provider's ``components``, ``nodes``, ``faults``, ``logs``, ``data`` and ``advice``. The modules
beside the three are shared. :func:`.registry.provider_of` chooses by the spec's layout, and :mod:`.placement` for a
cluster that has none yet. :mod:`.orchestration` has the interfaces that only Compose implements.

Running clusters start ``kubeadm``'s programs and :mod:`.probe` by name. After renaming one, see
:func:`.kubeadm.programs.are_stale` and :mod:`.compose.stack`.
"""
