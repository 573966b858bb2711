"""The types of each command's parsed flags, as Protocols, so that mypy catches a misspelt or mistyped option.

The modules mirror :mod:`cli.table`, and ``tests/cli/test_options.py`` checks them against it. Commands import them only
under ``TYPE_CHECKING``, so they cost nothing at start-up. Upstream: the ``*Options`` struct of each kubectl command.
"""
