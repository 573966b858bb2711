"""Admission policies: CEL expressions that mutate objects, or deny, warn about or audit requests.

``plugin`` has the two plugins, which cost nothing until a policy has a binding. ``source`` finds the policies for a
request, ``params`` their parameter objects, and ``policy`` is their base class. ``validating`` and ``mutating``
evaluate one policy; their dispatchers run all that match. ``authz`` authorizes access to parameters. Upstream:
``k8s.io/apiserver/pkg/admission/plugin/policy``.
"""
