"""Users, roles and permissions. Changes are replicated; permissions are checked before proposing and again at apply
time.

The receiving member hashes passwords, so plaintext never enters the log. A token holds the user and an expiry,
signed with the cluster secret and the user's password hash: any member can verify it, and a password change
invalidates it.
"""

import base64
import hashlib
import hmac
import os
import time
from typing import Any

from minik8s.etcd_raft.mvcc import errors
from minik8s.etcd_raft.mvcc.backend import Backend
from minik8s.etcd_raft.proto.auth_pb2 import Permission, Role, User
from minik8s.etcd_raft.proto.internal_pb2 import UserTable

ROOT = "root"
_TOKEN_SECONDS = 300
_SALT_SIZE = 16
READ = 1
WRITE = 2
_NO_END = b"\0"


def hash_password(password: str) -> str:
    salt = os.urandom(_SALT_SIZE)
    return base64.b64encode(salt + _scrypt(password, salt)).decode()


def _scrypt(password: str, salt: bytes) -> bytes:
    return hashlib.scrypt(password.encode(), salt=salt, n=1 << 12, r=8, p=1)


class AuthStore:
    """The replicated users and roles of etcd's authentication, and the permission checks based on them.

    ``revision`` increases with each change to users or roles. A request that was authorized at an older revision is
    rejected when its log entry is applied.
    """

    def __init__(self, backend: Backend) -> None:
        self._backend = backend
        self.load()

    def load(self) -> None:
        table = UserTable.FromString(self._backend.get_meta(b"auth") or b"")
        self.users: dict[str, Any] = {user.name.decode(): user for user in table.users}
        self.roles: dict[str, Any] = {role.name.decode(): role for role in table.roles}
        self.enabled: bool = table.enabled
        self.revision: int = table.revision or 1
        self._secret: bytes = table.secret

    def _changed(self) -> None:
        self.revision += 1
        self._save()

    def _save(self) -> None:
        table = UserTable(
            users=[self.users[name] for name in sorted(self.users)],
            roles=[self.roles[name] for name in sorted(self.roles)],
            enabled=self.enabled,
            revision=self.revision,
            secret=self._secret,
        )
        self._backend.put_meta(b"auth", table.SerializeToString())

    # ---- authentication

    def token_for(self, name: str, password: str) -> str:
        """Verify a password and issue a token. Raises ``AUTH_NOT_ENABLED`` or ``AUTH_FAILED``."""
        if not self.enabled:
            raise errors.AUTH_NOT_ENABLED
        user = self.users.get(name)
        if user is None:
            raise errors.AUTH_FAILED
        if user.options.no_password:
            raise errors.NO_PASSWORD_USER
        stored = base64.b64decode(user.password)
        if not hmac.compare_digest(_scrypt(password, stored[:_SALT_SIZE]), stored[_SALT_SIZE:]):
            raise errors.AUTH_FAILED
        claim = f"{base64.urlsafe_b64encode(name.encode()).decode()}.{int(time.time()) + _TOKEN_SECONDS}"
        return f"{claim}.{self._sign(user, claim)}"

    def user_of(self, token: str, *, may_be_expired: bool = False) -> str:
        """Verify a token and return its user name. Raises ``INVALID_TOKEN``."""
        claim, _, signature = token.rpartition(".")
        encoded, _, expiry = claim.partition(".")
        try:
            name = base64.urlsafe_b64decode(encoded.encode()).decode()
            is_timely = int(expiry) > time.time() or may_be_expired
        except ValueError:
            raise errors.INVALID_TOKEN from None
        user = self.users.get(name)
        if user is None or not is_timely or not token.isascii():
            raise errors.INVALID_TOKEN
        if not hmac.compare_digest(self._sign(user, claim), signature):
            raise errors.INVALID_TOKEN
        return name

    def _sign(self, user: Any, claim: str) -> str:
        return hmac.new(self._secret + user.password, claim.encode(), "sha256").hexdigest()

    # ---- authorization

    def is_admin(self, name: str) -> bool:
        user = self.users.get(name)
        return user is not None and ROOT in user.roles

    def require_admin(self, name: str) -> None:
        if not self.enabled:
            return
        if not name:
            raise errors.USER_EMPTY
        if name not in self.users:
            raise errors.USER_NOT_FOUND
        if not self.is_admin(name):
            raise errors.PERMISSION_DENIED

    def require(self, name: str, need: int, key: bytes, end: bytes = b"") -> None:
        """Raise unless the user has the permission ``need`` (READ or WRITE) on all of ``[key, end)``."""
        if not self.enabled:
            return
        if not name:
            raise errors.USER_EMPTY
        user = self.users.get(name)
        if user is None:
            raise errors.PERMISSION_DENIED
        if ROOT in user.roles:
            return
        sufficient = (Permission.READWRITE, Permission.READ if need == READ else Permission.WRITE)
        granted: list[Permission] = []
        for role in user.roles:
            if role in self.roles:
                granted += [grant for grant in self.roles[role].keyPermission if grant.permType in sufficient]
        if not _covers(granted, key, end):
            raise errors.PERMISSION_DENIED

    def require_request(self, name: str, request: Any) -> None:
        """Raise unless the user is authorized for every operation in both branches of a transaction."""
        if not self.enabled:
            return
        for compare in request.compare:
            self.require(name, READ, compare.key, compare.range_end)
        for op in (*request.success, *request.failure):
            match op.WhichOneof("request"):
                case "request_range":
                    self.require(name, READ, op.request_range.key, op.request_range.range_end)
                case "request_put":
                    self.require_put(name, op.request_put)
                case "request_delete_range":
                    self.require_delete(name, op.request_delete_range)
                case "request_txn":
                    self.require_request(name, op.request_txn)

    def require_put(self, name: str, request: Any) -> None:
        self.require(name, WRITE, request.key)
        if request.prev_kv:
            self.require(name, READ, request.key)

    def require_delete(self, name: str, request: Any) -> None:
        self.require(name, WRITE, request.key, request.range_end)
        if request.prev_kv:
            self.require(name, READ, request.key, request.range_end)

    # ---- changes, as applied

    def enable(self, request: Any) -> None:
        if self.enabled:
            return
        root = self.users.get(ROOT)
        if root is None:
            raise errors.ROOT_USER_MISSING
        if ROOT not in root.roles:
            raise errors.ROOT_ROLE_MISSING
        self.enabled = True
        self._secret = request.secret
        self._save()  # no permission changed, so the revision stays, as in etcd

    def disable(self, request: Any) -> None:
        if self.enabled:
            self.enabled = False
            self._changed()

    def user_add(self, request: Any) -> None:
        if not request.name:
            raise errors.USER_EMPTY
        if request.name in self.users:
            raise errors.USER_EXISTS
        user = User(name=request.name.encode(), password=request.hashedPassword.encode(), options=request.options)
        self.users[request.name] = user
        self._changed()

    def user_delete(self, request: Any) -> None:
        if self.enabled and request.name == ROOT:
            raise errors.INVALID_AUTH_MANAGEMENT
        self.user(request.name)
        del self.users[request.name]
        self._changed()

    def user_change_password(self, request: Any) -> None:
        self.user(request.name).password = request.hashedPassword.encode()
        self._changed()

    def user_grant_role(self, request: Any) -> None:
        user = self.user(request.user)
        if request.role != ROOT:
            self.role(request.role)
        if request.role in user.roles:
            return
        roles = sorted([*user.roles, request.role])
        del user.roles[:]
        user.roles.extend(roles)
        self._changed()

    def user_revoke_role(self, request: Any) -> None:
        if self.enabled and request.name == ROOT and request.role == ROOT:
            raise errors.INVALID_AUTH_MANAGEMENT
        user = self.user(request.name)
        if request.role not in user.roles:
            raise errors.ROLE_NOT_GRANTED
        user.roles.remove(request.role)
        self._changed()

    def role_add(self, request: Any) -> None:
        if not request.name:
            raise errors.ROLE_EMPTY
        if request.name in self.roles:
            raise errors.ROLE_EXISTS
        self.roles[request.name] = Role(name=request.name.encode())
        self._changed()

    def role_delete(self, request: Any) -> None:
        if self.enabled and request.role == ROOT:
            raise errors.INVALID_AUTH_MANAGEMENT
        self.role(request.role)
        del self.roles[request.role]
        for user in self.users.values():
            if request.role in user.roles:
                user.roles.remove(request.role)
        self._changed()

    def role_grant_permission(self, request: Any) -> None:
        if not request.HasField("perm"):
            raise errors.PERMISSION_NOT_GIVEN
        role = self.role(request.name)
        remaining = [
            p for p in role.keyPermission if (p.key, p.range_end) != (request.perm.key, request.perm.range_end)
        ]
        self._set_permissions(role, [*remaining, request.perm])

    def role_revoke_permission(self, request: Any) -> None:
        role = self.role(request.role)
        remaining = [p for p in role.keyPermission if (p.key, p.range_end) != (request.key, request.range_end)]
        if len(remaining) == len(role.keyPermission):
            raise errors.PERMISSION_NOT_GRANTED
        self._set_permissions(role, remaining)

    def _set_permissions(self, role: Any, permissions: list[Any]) -> None:
        ordered = sorted(permissions, key=lambda permission: (permission.key, permission.range_end))
        self.roles[role.name.decode()] = Role(name=role.name, keyPermission=ordered)
        self._changed()

    # ---- lookups

    def user(self, name: str) -> Any:
        if name not in self.users:
            raise errors.USER_NOT_FOUND
        return self.users[name]

    def role(self, name: str) -> Any:
        if name not in self.roles:
            raise errors.ROLE_NOT_FOUND
        return self.roles[name]


def _covers(granted: list[Any], key: bytes, end: bytes) -> bool:
    """Report whether the union of the granted ranges covers ``[key, end)``."""
    covered_to = key
    goal = end or key + b"\0"
    for permission in sorted(granted, key=lambda p: p.key):
        permission_end = permission.range_end or permission.key + b"\0"
        if permission.key > covered_to:
            break
        if permission_end == _NO_END:
            return True
        covered_to = max(covered_to, permission_end)
        if goal != _NO_END and covered_to >= goal:
            return True
    return False
