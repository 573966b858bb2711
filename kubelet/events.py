"""The callback through which the kubelet's parts record events."""

from collections.abc import Callable

#: ``(object, type, reason, message, *, field_path="")``; the kubelet passes ``EventRecorder.event``.
RecordEvent = Callable[..., None]
