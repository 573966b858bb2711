"""Per-method gRPC call counters for ``/metrics``."""

CODES = (
    "OK", "Canceled", "Unknown", "InvalidArgument", "DeadlineExceeded", "NotFound", "AlreadyExists", "PermissionDenied",
    "ResourceExhausted", "FailedPrecondition", "Aborted", "OutOfRange", "Unimplemented", "Internal", "Unavailable",
    "DataLoss", "Unauthenticated",
)  # fmt: skip
_GO_NAMES = {name.upper(): name for name in CODES}


def shown_code(code: str) -> str:
    """Convert a gRPC code name to Go's spelling: ``OUT_OF_RANGE`` becomes ``OutOfRange``."""
    return "Canceled" if code == "CANCELLED" else _GO_NAMES[code.replace("_", "")]


class CallCount:
    """Counts the calls, messages and status codes of one gRPC method."""

    __slots__ = ("handled", "kind", "received", "sent", "started")

    def __init__(self, kind: str) -> None:
        self.kind = kind
        self.started = 0
        self.received = 0
        self.sent = 0
        self.handled: dict[str, int] = {}

    def end(self, code: str) -> None:
        self.handled[code] = self.handled.get(code, 0) + 1
