"""The authenticated user, and the well-known user and group names. Upstream:
``k8s.io/apiserver/pkg/authentication/user``.
"""

from collections.abc import Mapping, Sequence
from typing import Any, Protocol, override

ANONYMOUS = "system:anonymous"
AUTHENTICATED_GROUP = "system:authenticated"
UNAUTHENTICATED_GROUP = "system:unauthenticated"
MASTERS_GROUP = "system:masters"


class User:
    """An authenticated identity: name, groups, UID and extra attributes."""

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
        """Return the user as a ``UserInfo`` object."""
        info: dict[str, Any] = {"username": self.name, "groups": list(self.groups)}
        if self.uid:
            info["uid"] = self.uid
        if self.extra:
            info["extra"] = {key: list(values) for key, values in self.extra.items()}
        return info

    @override
    def __repr__(self) -> str:
        return f"User({self.name!r}, {self.groups!r})"


#: A user and the token's audiences. No audiences means that the token is for the API server.
type Identity = tuple[User, Sequence[str]]


class TokenAuthenticator(Protocol):
    """An authenticator for one type of bearer token.

    ``identify`` returns the token's user and audiences, or None for a token of another type. It raises
    ``InvalidToken`` for an invalid token of its own type.
    """

    async def identify(self, token: str, audiences: Sequence[str]) -> Identity | None: ...
