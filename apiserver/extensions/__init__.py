"""Serves CustomResourceDefinitions (CRDs). Imported only once one exists. Upstream: ``k8s.io/apiextensions-apiserver``.

A custom kind is registered next to the built-in resources, with a strategy and an endpoint built from its CRD, so
the same handlers serve it. Read in this order:

- ``kinds`` starts and stops serving kinds as CRDs change.
- ``strategy`` defaults and validates custom resources.
- ``controller`` accepts a CRD's names, sets its conditions, and finalizes its deletion.
- ``validation`` checks a CRD, and ``schema`` implements structural schemas.
- ``reread`` applies a changed schema to the cached objects.
- ``create_gate`` blocks creates while a CRD is being deleted.
"""
