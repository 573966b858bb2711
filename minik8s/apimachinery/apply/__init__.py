"""Server-side apply and field ownership (``metadata.managedFields``). Upstream: ``pkg/util/managedfields``.

The API server calls ``FieldManager``: ``update`` for every create, update and patch, ``apply`` for an apply patch.
It builds on ``shape`` (merge semantics from the schema), ``fieldset`` and ``element`` (field sets in fieldsV1 form),
``compare`` and ``merge`` (object traversals), ``managed`` (the entries), ``conflict``, ``validate``,
``unstorable`` (lists that change in upstream's storage) and ``lastapplied`` (migration from client-side apply).
"""

from minik8s.apimachinery.apply.fieldmanager import FieldManager, equal_ignoring_timestamps
from minik8s.apimachinery.apply.fieldset import FieldSet, fields

__all__ = ["FieldManager", "FieldSet", "equal_ignoring_timestamps", "fields"]
