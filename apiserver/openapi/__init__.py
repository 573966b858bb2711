"""The published schemas: ``/openapi/v3`` (an index, and one document per group-version) and ``/openapi/v2``.

They are rarely requested, so ``rendered`` builds them on first use from the resource table, ``definitions.json.gz``
and ``descriptions``.
"""
