"""The ``mk8s`` command line: kubectl's commands, and commands that manage clusters on this machine.

- :mod:`cli.root` runs a command line, and :mod:`cli.registry` says which module has each command
- :mod:`cli.command` declares a function as a command; :mod:`cli.flags` declares and parses its options, and
  :mod:`cli.flaggroups` has the flags that commands share
- :mod:`cli.cmd` has kubectl's commands, and :mod:`cli.local` has ``up``, ``down``, ``status`` and the like
- :mod:`cli.resource` turns arguments and files into objects, and writes them
- :mod:`cli.printers` and :mod:`cli.describers` format the output
- :mod:`cli.generators` and :mod:`cli.kustomize` build manifests
- :mod:`cli.util` has the session and discovery
"""
