"""The ``mk8s`` command line: kubectl's commands, and commands that manage clusters on this machine.

- :mod:`cli.table` declares every command with its flags and help; :mod:`cli.options` gives the flags their types
- :mod:`cli.root` parses a command line and runs the command
- :mod:`cli.cmd` has kubectl's commands, and :mod:`cli.local` has ``up``, ``down``, ``status`` and the like
- :mod:`cli.resource` turns arguments and files into objects, and writes them
- :mod:`cli.printers` and :mod:`cli.describers` format the output
- :mod:`cli.generators` and :mod:`cli.kustomize` build manifests
- :mod:`cli.util` has the session and discovery, and :mod:`cli.flags` the flag parser
"""
