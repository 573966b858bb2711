"""Who asks."""

from collections.abc import Mapping, Sequence
from typing import Any, Protocol

ANONYMOUS = "system:anonymous"
AUTHENTICATED_GROUP = "system:authenticated"
UNAUTHENTICATED_GROUP = "system:unauthenticated"
MASTERS_GROUP = "system:masters"


class User:
    """A name, its groups and whatever else the authenticator knows."""

    __slots__ = ("extra", "groups", "name", "uid")

    def __init__(
        self,
        name: str,
        groups: Sequence[str] = (),
        uid: str = "",
        extra: Mapping[str, Sequence[str]] | None = None,
    ) -> None:
        self.name = name
        self.groups = tuple(groups)
        self.uid = uid
        self.extra = dict(extra or {})

    def info(self) -> dict[str, Any]:
        """As reviews show a user: ``UserInfo``."""
        info: dict[str, Any] = {"username": self.name, "groups": list(self.groups)}
        if self.uid:
            info["uid"] = self.uid
        if self.extra:
            info["extra"] = {key: list(values) for key, values in self.extra.items()}
        return info

    def __repr__(self) -> str:
        return f"User({self.name!r}, {self.groups!r})"


#: A user, and the audiences that the token names; none: it is for the API server.
Identity = tuple[User, Sequence[str]]


class TokenAuthenticator(Protocol):
    """One more way to know a token. None: it is not one of its tokens; ``InvalidToken``: it is, and worth nothing."""

    async def identify(self, token: str, audiences: Sequence[str]) -> Identity | None: ...
