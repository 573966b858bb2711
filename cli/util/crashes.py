"""Explains the exceptions that no command has handled, if the user can do something about them."""

import os

from minik8s.cluster.state import disk
from minik8s.kubeclient.config.kubeconfigfile import MalformedConfig
from minik8s.util.errors import error_text
from minik8s.util.host.userfile import EditError


def explain(error: Exception) -> str:
    """Return the message for a failure that a file or a full disk explains, or an empty string for a bug."""
    if isinstance(error, EditError):
        return str(error)
    if isinstance(error, MalformedConfig):
        return error.with_remedy()
    if disk.is_no_space(error):
        return disk.explain(error)
    if isinstance(error, OSError) and error.filename:
        return f"open {error.filename}: {str(error.strerror).lower()}"
    hint = "" if os.environ.get("MK8S_DEBUG") else disk.hint()
    return f"{error_text(error)}{hint}" if hint else ""
