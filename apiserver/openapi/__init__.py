"""Builds the OpenAPI documents served at ``/openapi/v3`` (an index, and one document per group-version) and
``/openapi/v2``.

They are rarely requested, so ``rendered`` builds them on first use. The inputs are the list of served resources, the
schemas in ``definitions.json.gz``, and the field documentation in ``descriptions``.
"""
