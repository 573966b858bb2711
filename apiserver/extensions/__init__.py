"""Serves CustomResourceDefinitions (CRDs). Imported only once one exists. Upstream: ``k8s.io/apiextensions-apiserver``.

A custom kind is an ordinary row of the resource table, with a strategy and an endpoint built from its CRD, so the
built-in handlers serve it. Read ``kinds`` (keeps the table in step with the CRDs), then ``strategy`` and
``controller`` (names, conditions, deletion). ``validation`` checks a CRD, ``schema`` implements structural schemas,
and ``create_gate`` blocks creates while a CRD is being deleted.
"""
