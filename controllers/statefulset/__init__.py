"""The StatefulSet controller: ordered pods with stable names and their own volumes. Upstream:
``pkg/controller/statefulset``.

:mod:`~controllers.statefulset.plan` decides, as a function of the set, its pods and its revisions; ``identity``
builds the pods and their claims; ``controller`` watches and writes.
"""
