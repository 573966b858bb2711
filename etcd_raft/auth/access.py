"""The Auth service, and the authentication and authorization of requests."""

import asyncio
import os
from collections.abc import Iterable, Iterator
from functools import cached_property
from typing import Any

from minik8s.etcd_raft.auth.users import READ, WRITE, hash_password
from minik8s.etcd_raft.mvcc import errors
from minik8s.etcd_raft.proto import rpc_pb2 as pb
from minik8s.etcd_raft.proto.internal_pb2 import Request
from minik8s.etcd_raft.server.services import Services, current_user

_CONCURRENT_PASSWORD_CHECKS = 4
# Methods that need the root role when authentication is enabled. Auth's own methods check it themselves.
ADMINISTRATION = frozenset(
    {"Compact", "MemberAdd", "MemberRemove", "MemberUpdate", "MemberPromote", "MoveLeader", "Downgrade"}
)
# These need the root role too, but etcd rejects them with a different message.
MAINTENANCE = frozenset({"Defragment", "Hash", "HashKV", "Snapshot"})
# These need a user, and no role. Some need permissions on the keys of a lease as well.
_AUTHENTICATED = frozenset(
    {"LeaseGrant", "LeaseRevoke", "LeaseKeepAlive", "LeaseTimeToLive", "LeaseLeases", "MemberList", "Status", "Alarm"}
)


class Auth(Services):
    """etcd's ``Auth`` service, which manages users and roles and issues tokens."""

    @cached_property
    def _password_checks(self) -> asyncio.Semaphore:
        """Limits the CPUs and the memory that clients can occupy before they are authenticated."""
        return asyncio.Semaphore(_CONCURRENT_PASSWORD_CHECKS)

    async def _change(self, response: Any, **operation: Any) -> bytes:
        """Require the root role, replicate the operation, and return an empty response of the given type."""
        self.state.auth.require_admin(current_user.get())
        await self.propose(Request(**operation))
        return self._reply(response)

    def _reply(self, response: Any, **fields: Any) -> bytes:
        data: bytes = response(header=self.header_message(), **fields).SerializeToString()
        return data

    async def enable(self, request: Any) -> bytes:
        return await self._change(pb.AuthEnableResponse, auth_enable={"secret": os.urandom(32)})

    async def disable(self, request: Any) -> bytes:
        return await self._change(pb.AuthDisableResponse, auth_disable=request)

    async def status(self, request: Any) -> bytes:
        auth = self.state.auth
        auth.require_admin(current_user.get())
        return self._reply(pb.AuthStatusResponse, enabled=auth.enabled, authRevision=auth.revision)

    async def authenticate(self, request: Any) -> bytes:
        await self.node.linearizable()  # so that a password changed through another member is rejected
        # Password hashing is slow by design, so keep it off the event loop.
        async with self._password_checks:
            token = await asyncio.to_thread(self.state.auth.token_for, request.name, request.password)
        return self._reply(pb.AuthenticateResponse, token=token)

    async def user_add(self, request: Any) -> bytes:
        await self._hash(request)
        return await self._change(pb.AuthUserAddResponse, user_add=request)

    async def user_change_password(self, request: Any) -> bytes:
        await self._hash(request)
        return await self._change(pb.AuthUserChangePasswordResponse, user_change_password=request)

    async def _hash(self, request: Any) -> None:
        """Replace the request's password with its hash, so that the plaintext never enters the log."""
        self.state.auth.require_admin(current_user.get())  # hashing is expensive
        if request.password:
            request.hashedPassword = await asyncio.to_thread(hash_password, request.password)
            request.ClearField("password")

    async def user_delete(self, request: Any) -> bytes:
        return await self._change(pb.AuthUserDeleteResponse, user_delete=request)

    async def user_grant_role(self, request: Any) -> bytes:
        return await self._change(pb.AuthUserGrantRoleResponse, user_grant_role=request)

    async def user_revoke_role(self, request: Any) -> bytes:
        return await self._change(pb.AuthUserRevokeRoleResponse, user_revoke_role=request)

    async def role_add(self, request: Any) -> bytes:
        return await self._change(pb.AuthRoleAddResponse, role_add=request)

    async def role_delete(self, request: Any) -> bytes:
        return await self._change(pb.AuthRoleDeleteResponse, role_delete=request)

    async def role_grant_permission(self, request: Any) -> bytes:
        # Checked here, since such a grant in a log that was stored by <= 0.6.0 must apply as it did.
        permission = request.perm
        is_range = permission.range_end in (b"", b"\0") or permission.key < permission.range_end
        if request.HasField("perm") and not (permission.key and is_range):
            raise errors.INVALID_AUTH_MANAGEMENT
        return await self._change(pb.AuthRoleGrantPermissionResponse, role_grant_permission=request)

    async def role_revoke_permission(self, request: Any) -> bytes:
        return await self._change(pb.AuthRoleRevokePermissionResponse, role_revoke_permission=request)

    async def user_get(self, request: Any) -> bytes:
        await self.node.linearizable()
        user = current_user.get()
        if not user or user != request.name:
            self.state.auth.require_admin(user)
        return self._reply(pb.AuthUserGetResponse, roles=list(self.state.auth.user(request.name).roles))

    async def user_list(self, request: Any) -> bytes:
        await self.node.linearizable()
        self.state.auth.require_admin(current_user.get())
        return self._reply(pb.AuthUserListResponse, users=sorted(self.state.auth.users))

    async def role_get(self, request: Any) -> bytes:
        await self.node.linearizable()
        auth = self.state.auth
        user = current_user.get()
        if not (user in auth.users and request.role in auth.users[user].roles):
            auth.require_admin(user)
        return self._reply(pb.AuthRoleGetResponse, perm=list(auth.role(request.role).keyPermission))

    async def role_list(self, request: Any) -> bytes:
        await self.node.linearizable()
        self.state.auth.require_admin(current_user.get())
        return self._reply(pb.AuthRoleListResponse, roles=sorted(self.state.auth.roles))


async def authorize(member: Any, method: str, request: Any) -> None:
    """Raise unless the current user is authorized for the request. Call right before executing it.

    The keys of a lease are checked here, against the store's latest state, and not when the entry is applied. An entry
    thus has one result in every release: in an old log, and while members are upgraded one by one.
    """
    check_permission(member, method, request)
    auth = member.state.auth
    is_restricted = auth.enabled and not auth.is_admin(current_user.get())
    if is_restricted and any(_written_leases(method, request)):
        await member.node.linearizable()
        check_permission(member, method, request)


def check_permission(member: Any, method: str, request: Any) -> None:
    """Raise unless the current user is authorized for the request, by the state that this member has applied."""
    auth = member.state.auth
    if not auth.enabled:
        return
    user = current_user.get()
    if method in _AUTHENTICATED and not user:
        raise errors.USER_EMPTY
    match method:
        case "Range":
            auth.require(user, READ, request.key, request.range_end)
        case "Put":
            auth.require_put(user, request)
        case "DeleteRange":
            auth.require_delete(user, request)
        case "Txn":
            auth.require_request(user, request)
        case "LeaseTimeToLive" if request.keys:
            _require_lease_keys(member, READ, [request.ID])
        case "LeaseLeases":
            _require_lease_keys(member, READ, member.state.lessor.leases)
        case _ if method in ADMINISTRATION:
            auth.require_admin(user)
        case _ if method in MAINTENANCE:
            try:
                auth.require_admin(user)
            except errors.StoreError as error:
                text = error.text.replace("etcdserver:", "auth:").replace("user name not found", "user not found")
                raise errors.StoreError(text) from None
        case "Alarm" if request.action != pb.AlarmRequest.GET:
            auth.require_admin(user)
    _require_lease_keys(member, WRITE, set(_written_leases(method, request)))


def _written_leases(method: str, request: Any) -> Iterator[int]:
    """Yield the IDs of the leases that a request renews, revokes or attaches a key to."""
    if method in ("LeaseKeepAlive", "LeaseRevoke"):
        yield request.ID
    elif method == "Put" and request.lease:
        yield request.lease
    elif method == "Txn":
        for op in (*request.success, *request.failure):
            if op.HasField("request_put"):
                yield from _written_leases("Put", op.request_put)
            elif op.HasField("request_txn"):
                yield from _written_leases("Txn", op.request_txn)


def _require_lease_keys(member: Any, need: int, ids: Iterable[int]) -> None:
    """Raise unless the current user has the permission ``need`` on every key of these leases."""
    auth = member.state.auth
    user = current_user.get()
    if auth.is_admin(user):
        return
    for lease in filter(None, map(member.state.lessor.leases.get, ids)):
        for key in lease.keys:
            auth.require(user, need, key)


def identify(member: Any, token: str | None, certificate_name: str | None, *, may_be_expired: bool = False) -> None:
    """Set the current user from the token or client certificate, if authentication is enabled. Raises
    ``INVALID_TOKEN``. A token ``may_be_expired`` on a stream that was opened with it in time.
    """
    auth = member.state.auth
    if not auth.enabled:
        return
    if token:
        current_user.set(auth.user_of(token.removeprefix("Bearer "), may_be_expired=may_be_expired))
    else:
        current_user.set(certificate_name or "")  # an unknown name is a user without permissions, not anonymous
