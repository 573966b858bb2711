"""Encryption at rest: makes the configured resources unreadable from the store's disk or a backup.

``configuration`` reads the config file, ``providers`` has the ciphers, and ``store`` applies them to reads and
writes. ``kms`` talks to a KMS plugin, and ``envelope`` is its stored format. Stored values use upstream's format, so
either API server reads the other's. Imported only with ``--encryption-provider-config``. Upstream:
``k8s.io/apiserver/pkg/storage/value/encrypt``.
"""
