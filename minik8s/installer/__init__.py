"""Creates the environments in which ``mk8s`` runs, with the standard library and uv.

Read :mod:`.environment` for that of ``./mk8s``, and :mod:`.program` for that of an installation by pip on Python 3.15.
"""
