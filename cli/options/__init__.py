"""The types of parsed flags, as Protocols, so that mypy catches a misspelt or mistyped option.

- :mod:`.commands`: each command's options, derived from :mod:`cli.table`
- :mod:`.shared`: the options that code shared by several commands needs

Commands import them only under ``TYPE_CHECKING``. Upstream: the ``*Options`` struct of each kubectl command.
"""
