"""CertificateSigningRequest controllers: approver, signer and cleaner. Upstream: ``pkg/controller/certificates``.

``requests`` parses and validates a request, ``authority`` issues certificates; ``approver``, ``signer`` and
``cleaner`` are the controllers.
"""
