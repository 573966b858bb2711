"""Translates a KubeletConfiguration (``kubelet.config.k8s.io/v1beta1``) given with ``--config`` into flags."""

from collections.abc import Mapping
from typing import Any

from minik8s.componentbase.upstream import fields


def flags(document: Mapping[str, Any]) -> dict[str, str]:
    """Return the flags equivalent to a KubeletConfiguration. Raises ValueError naming the invalid field."""
    return fields.flags("kubelet", document)
