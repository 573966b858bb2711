"""The response headers of ``enable-cors``. Pure."""

import re
from collections.abc import Mapping, Sequence

from minik8s.addons.ingress.actions import HeaderChanges

_ORIGIN = re.compile(r"[a-z]+://(\*\.)?[A-Za-z0-9.-]+(:[0-9]+)?|\*|null")
_NAME = re.compile(r"[A-Za-z0-9_-]+|\*")
_WILDCARD_LABEL = re.compile(rb"://[a-z0-9-]+\.")
_ALLOW_ORIGIN = b"Access-Control-Allow-Origin"


def is_origin(text: str) -> bool:
    return bool(_ORIGIN.fullmatch(text))


def parse_names(text: str) -> str:
    """Validate a list of methods or header names, and return it on one line. Raises ValueError."""
    if not all(_NAME.fullmatch(name) for name in text.replace(",", " ").split()):
        raise ValueError("a list of names, separated by commas")
    return " ".join(text.split())


class Cors:
    """Sets ``headers`` (those with a value) in the responses to ``origins``, where ``*.`` stands for one label."""

    def __init__(self, origins: Sequence[str], headers: Mapping[str, str]) -> None:
        self._origins = {origin.lower().encode() for origin in origins}
        self._lines = tuple(f"{name}: {value}".encode() for name, value in headers.items() if value)
        self._names = frozenset(line.partition(b":")[0].lower() for line in (_ALLOW_ORIGIN, *self._lines))

    def changes(self, origin: bytes) -> tuple[HeaderChanges, ...]:
        """Return the changes to the response for a request with this Origin header; none if it is not allowed."""
        if b"*" in self._origins:
            origin = b"*"
        elif not self._allows(origin.lower()):
            return ()
        return (HeaderChanges((b"%b: %b" % (_ALLOW_ORIGIN, origin), *self._lines), (), self._names),)

    def _allows(self, origin: bytes) -> bool:
        return origin in self._origins or _WILDCARD_LABEL.sub(b"://*.", origin, count=1) in self._origins
