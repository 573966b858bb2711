"""The errors that commands raise, and how API errors are printed.

Upstream: ``CheckErr`` in ``kubectl/pkg/cmd/util``.
"""

import sys
from typing import Any, override

_FIRST_SERVER_ERROR = 500


class CliError(Exception):
    """An expected failure, printed as ``error: <text>``, or as the text alone if ``bare``."""

    def __init__(self, text: str, *, bare: bool = False) -> None:
        super().__init__(text)
        self.bare = bare


class UsageError(CliError):
    """The command's arguments are invalid. The message is followed by a pointer to the command's help."""


def program_name() -> str:
    """Return ``kubectl`` if this program was started through a link of that name, else ``mk8s``."""
    return "kubectl" if sys.argv[0].rpartition("/")[2] == "kubectl" else "mk8s"


def print_error(text: str) -> None:
    """Print to standard error, flushing standard output first to keep the order."""
    sys.stdout.flush()
    print(text, file=sys.stderr, flush=True)


def format_api_error(error: Any, doing: str = "", *, alone: bool = True) -> str:
    """Format an API error as kubectl does: ``Error from server (NotFound): pods "x" not found``.

    ``doing`` describes the operation, such as ``creating "web.yaml"``. An Invalid error lists its causes if it is
    the only error (``alone``).
    """
    details = error.status.get("details") or {}
    if error.reason == "Invalid" and alone:
        if not (details.get("kind") or details.get("name") or details.get("causes")):
            return f"The request is invalid: {error.message}"
        return _format_invalid(details)
    if error.reason == "Unauthorized":
        return f"error: You must be logged in to the server ({error.message})"
    if error.code == 404 and error.message.strip() == "404 page not found":
        return "Error from server (NotFound): the server could not find the requested resource"
    reason = f" ({error.reason})" if error.reason else ""
    during = f"error when {doing}: " if doing else ""
    return f"Error from server{reason}: {during}{error.message}{server_error_hint(error)}"


def server_error_hint(error: Any) -> str:
    """Return :func:`disk_hint` for an API error that is the server's fault, else an empty string."""
    return disk_hint() if error.code >= _FIRST_SERVER_ERROR else ""


def disk_hint() -> str:
    """Return a line to append to a server's failure if the local clusters' disk is full, else an empty string."""
    from minik8s.util.host import statedisk  # noqa: PLC0415

    return statedisk.hint()


def write_error(path: object, error: OSError) -> CliError:
    """Return the error for a file that could not be written. For a full disk it names the disk and the remedy."""
    from minik8s.util.host import statedisk  # noqa: PLC0415

    error.filename = str(path)
    reason = statedisk.explain(error) if statedisk.is_no_space(error) else str(error.strerror).lower()
    return CliError(f"cannot write {path}: {reason}")


def _format_invalid(details: Any) -> str:
    subject = f'The {details["kind"]} "{details.get("name", "")}"' if details.get("kind") else "The request"
    causes = list(
        dict.fromkeys(f"{entry.get('field', '')}: {entry.get('message', '')}" for entry in details.get("causes") or [])
    )
    if not causes:
        return f"{subject} is invalid"
    return f"{subject} is invalid: " + (causes[0] if len(causes) == 1 else "".join(f"\n* {cause}" for cause in causes))


class Failures:
    """Collects API errors and CliErrors, so that one rejected object does not keep a command from the others."""

    def __init__(self) -> None:
        self._errors: list[tuple[Any, str]] = []

    def add(self, error: Any, doing: str = "") -> None:
        """Record an error. ``doing`` describes the operation, such as ``creating "web.yaml"``."""
        self._errors.append((error, doing))

    @override
    def __str__(self) -> str:
        return ", ".join(str(error) for error, _ in self._errors)

    @property
    def any(self) -> bool:
        return bool(self._errors)

    def report(self) -> int:
        """Print the collected errors. Return 1 if there were any, else 0."""
        sys.stdout.flush()
        alone = len(self._errors) == 1
        for error, doing in self._errors:
            if not isinstance(error, CliError):
                print(format_api_error(error, doing, alone=alone), file=sys.stderr)
            else:  # as in kubectl, only a single error gets the prefix
                print(f"error: {error}" if alone and not error.bare else error, file=sys.stderr)
        return 1 if self._errors else 0
