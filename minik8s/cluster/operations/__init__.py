"""The operations behind ``mk8s up``, ``down``, ``status``, ``upgrade``, ``node``, ``snapshot`` and ``image``.

Start at :mod:`.up`.
"""
