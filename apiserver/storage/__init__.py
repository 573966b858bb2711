"""The API server's storage layer on etcd: ``store`` has the operations, ``codec`` the encoding. Upstream:
``k8s.io/apiserver/pkg/storage/etcd3``.
"""

from minik8s.apiserver.storage.codec import Codec
from minik8s.apiserver.storage.store import KeyExists, KeyValue, Page, RevisionConflict, Store, store_error

__all__ = ["Codec", "KeyExists", "KeyValue", "Page", "RevisionConflict", "Store", "store_error"]
