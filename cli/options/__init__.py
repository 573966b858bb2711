"""The types of parsed flags, as Protocols, so that mypy catches a misspelt or mistyped option.

- :mod:`.commands`: each command's options, derived from :mod:`cli.table`
- :mod:`.shared`: the options that code shared by several commands needs
- :mod:`.local`: the options of the commands that use argparse

Commands import them only under ``TYPE_CHECKING``. Upstream: the ``*Options`` struct of each kubectl command.
"""
