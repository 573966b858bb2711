"""Compares ``mk8s`` with a recording of kubectl 1.36: the writing requests, the exit code and the output.

``lines`` derives from the commands' options what must be compared: each way to name objects with each flag, and each pair
of flags. ``server`` is the in-memory API server that both programs talk to, ``project`` has its objects and the files,
``outcomes`` runs and compares, and ``intended`` lists the differences that are on purpose. ``running`` adds logs,
events, metrics and streams to the server, ``home`` has the user's own files, and ``sockets`` listens for kubectl.
``callers`` has the credentials that the global flags choose from.

After adding a flag, give it a value in ``lines`` and record the lines that are missing:

    python -m tests.cli.pairs --kubectl PATH [COMMAND...]
"""
