"""Discovery documents: which groups, versions and resources are served. Upstream:
``k8s.io/apiserver/pkg/endpoints/discovery``.
"""
