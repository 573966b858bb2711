"""Admission webhooks: user-run servers that mutate or reject objects before they are stored.

``plugins`` watches the configurations and is the only module loaded while there are none. ``hooks`` holds one
configured webhook, ``review`` the AdmissionReview protocol, ``objects`` the version conversion, ``nulllists`` the
lists that upstream has as null, and ``dispatcher`` makes the calls.
Upstream: ``k8s.io/apiserver/pkg/admission/plugin/webhook``.
"""
