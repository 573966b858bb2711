"""The cluster of ``docker-compose.yml``: its provider, and the helper programs that its services run.

The provider, in reading order:

- :mod:`.provider` and :mod:`.parts`: what operations call
- :mod:`.stack`: the containers as components; :mod:`.project`: the engine and the ``docker compose`` command
- :mod:`.provision`, :mod:`.files` and :mod:`.start`: the spec, the project's files and the actions of ``up``
- :mod:`.toolbox` and :mod:`.restore`: commands that need the volumes

In the containers, :mod:`cluster.composed` runs :mod:`.admin`, :mod:`.node`, :mod:`.reaper` and :mod:`.readiness`.
Users' Compose files name that module and :mod:`cluster.pki`, so both keep their names and flags.
"""
