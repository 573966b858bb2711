"""Reads a container's termination message from its message file or the tail of its log."""

import logging
import os
import stat
from pathlib import Path

import orjson

from minik8s.kubelet.container.labels import (
    TERMINATION_MESSAGE_POLICY,
    TERMINATION_MESSAGE_VOLUME,
    container_name,
    pod_uid,
    restart_count,
)
from minik8s.kubelet.containerized import on_host
from minik8s.kubelet.cri.shim import paths
from minik8s.kubelet.criapi import ContainerStatus
from minik8s.kubelet.layout import Layout

log = logging.getLogger(__name__)

_MAX_MESSAGE = 4096
_MAX_LOG = 2048
_MAX_LOG_LINES = 80


def message(layout: Layout, container: ContainerStatus) -> str:
    """Return an exited container's ``terminated.message``.

    That is the runtime's own message, followed by the content of its termination message file. If the file is empty,
    a failed container with ``FallbackToLogsOnError`` has the tail of its log instead.
    """
    uid = pod_uid(container)
    name = container_name(container)
    attempt = restart_count(container)
    if not uid:
        return container.message
    try:
        if source := container.annotations.get(TERMINATION_MESSAGE_VOLUME):
            text = _read_in_volume(*orjson.loads(source))
        else:
            text = _read(layout.termination_message(uid, name, attempt))
    except FileNotFoundError:
        text = ""
    except OSError as error:
        text = f"Error on reading termination message: {error.strerror}"
    policy = container.annotations.get(TERMINATION_MESSAGE_POLICY, "File")
    has_failed = container.exit_code != 0 and container.reason != "ContainerCannotRun"
    if not text and policy == "FallbackToLogsOnError" and has_failed:
        text = _log_tail(layout.log_of(container))
    return ": ".join(filter(None, (container.message, text)))


def _read(path: Path) -> str:
    with path.open("rb") as file:
        size = file.seek(0, 2)
        file.seek(max(0, size - _MAX_MESSAGE))
        return file.read(_MAX_MESSAGE).decode(errors="replace")


def _read_in_volume(volume: str, path: str) -> str:
    """Read a regular file of a volume. A pod may have replaced it, so follow no symlink and open no FIFO."""
    with on_host():
        descriptor = paths.beneath(volume, path)
    try:
        return _read(Path(paths.by_descriptor(descriptor))) if stat.S_ISREG(os.fstat(descriptor).st_mode) else ""
    finally:
        os.close(descriptor)


def _log_tail(path: Path) -> str:
    """Return the last lines of a CRI log as plain text, with partial entries joined."""
    try:
        with path.open("rb") as file:
            size = file.seek(0, 2)
            file.seek(max(0, size - 16 * _MAX_LOG))
            lines = file.read().splitlines(keepends=True)[-_MAX_LOG_LINES:]
    except OSError:
        return ""
    content = b""
    for line in lines:
        parts = line.split(b" ", 3)
        if len(parts) == 4:
            _time, _stream, tag, text = parts
            content += text if tag == b"F" else text.rstrip(b"\n")
    return content[-_MAX_LOG:].decode(errors="replace")
