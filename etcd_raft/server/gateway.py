"""etcd's JSON gateway (``POST /v3/kv/range`` and so on), for clients without gRPC.

Each path maps to a method, and the body is its request in protobuf JSON: base64 for bytes, strings for 64-bit
integers, original or camel-case field names, unknown fields ignored. Streams respond with one ``{"result": ...}``
per line. Error messages match grpc-gateway's and Go's JSON decoder's, because scripts compare them.
"""

import asyncio
import base64
import binascii
import json
import re
from collections.abc import Awaitable, Callable, Coroutine
from http import HTTPStatus
from typing import Any

from google.protobuf.descriptor import EnumDescriptor, FieldDescriptor, MethodDescriptor
from google.protobuf.message_factory import GetMessageClass

from minik8s.etcd_raft.mvcc.errors import StoreError
from minik8s.etcd_raft.proto import election_pb2, lock_pb2, rpc_pb2
from minik8s.etcd_raft.server.endpoints import Api, Call
from minik8s.net.http1.server import JSON, Exchange

_KV = "etcdserverpb.KV"
_LEASE = "etcdserverpb.Lease"
_CLUSTER = "etcdserverpb.Cluster"
_MAINTENANCE = "etcdserverpb.Maintenance"
_AUTH = "etcdserverpb.Auth"
_LOCK = "v3lockpb.Lock"
_ELECTION = "v3electionpb.Election"
_PATHS = {
    "kv/range": (_KV, "Range"),
    "kv/put": (_KV, "Put"),
    "kv/deleterange": (_KV, "DeleteRange"),
    "kv/txn": (_KV, "Txn"),
    "kv/compaction": (_KV, "Compact"),
    "watch": ("etcdserverpb.Watch", "Watch"),
    "lease/grant": (_LEASE, "LeaseGrant"),
    "lease/revoke": (_LEASE, "LeaseRevoke"),
    "kv/lease/revoke": (_LEASE, "LeaseRevoke"),
    "lease/keepalive": (_LEASE, "LeaseKeepAlive"),
    "lease/timetolive": (_LEASE, "LeaseTimeToLive"),
    "kv/lease/timetolive": (_LEASE, "LeaseTimeToLive"),
    "lease/leases": (_LEASE, "LeaseLeases"),
    "kv/lease/leases": (_LEASE, "LeaseLeases"),
    "cluster/member/add": (_CLUSTER, "MemberAdd"),
    "cluster/member/remove": (_CLUSTER, "MemberRemove"),
    "cluster/member/update": (_CLUSTER, "MemberUpdate"),
    "cluster/member/list": (_CLUSTER, "MemberList"),
    "cluster/member/promote": (_CLUSTER, "MemberPromote"),
    "maintenance/alarm": (_MAINTENANCE, "Alarm"),
    "maintenance/status": (_MAINTENANCE, "Status"),
    "maintenance/defragment": (_MAINTENANCE, "Defragment"),
    "maintenance/hash": (_MAINTENANCE, "Hash"),
    "maintenance/snapshot": (_MAINTENANCE, "Snapshot"),
    "maintenance/transfer-leadership": (_MAINTENANCE, "MoveLeader"),
    "maintenance/downgrade": (_MAINTENANCE, "Downgrade"),
    "auth/enable": (_AUTH, "AuthEnable"),
    "auth/disable": (_AUTH, "AuthDisable"),
    "auth/status": (_AUTH, "AuthStatus"),
    "auth/authenticate": (_AUTH, "Authenticate"),
    "auth/user/changepw": (_AUTH, "UserChangePassword"),
    "auth/user/grant": (_AUTH, "UserGrantRole"),
    "auth/user/revoke": (_AUTH, "UserRevokeRole"),
    "auth/role/grant": (_AUTH, "RoleGrantPermission"),
    "auth/role/revoke": (_AUTH, "RoleRevokePermission"),
    "auth/user/add": (_AUTH, "UserAdd"),
    "auth/user/get": (_AUTH, "UserGet"),
    "auth/user/list": (_AUTH, "UserList"),
    "auth/user/delete": (_AUTH, "UserDelete"),
    "auth/role/add": (_AUTH, "RoleAdd"),
    "auth/role/get": (_AUTH, "RoleGet"),
    "auth/role/list": (_AUTH, "RoleList"),
    "auth/role/delete": (_AUTH, "RoleDelete"),
    "lock/lock": (_LOCK, "Lock"),
    "lock/unlock": (_LOCK, "Unlock"),
    "election/campaign": (_ELECTION, "Campaign"),
    "election/proclaim": (_ELECTION, "Proclaim"),
    "election/leader": (_ELECTION, "Leader"),
    "election/observe": (_ELECTION, "Observe"),
    "election/resign": (_ELECTION, "Resign"),
}
# The number of each gRPC code, and the HTTP status that grpc-gateway maps it to.
_CODES = {
    "CANCELLED": (1, 408),
    "UNKNOWN": (2, 500),
    "INVALID_ARGUMENT": (3, 400),
    "DEADLINE_EXCEEDED": (4, 504),
    "NOT_FOUND": (5, 404),
    "ALREADY_EXISTS": (6, 409),
    "PERMISSION_DENIED": (7, 403),
    "RESOURCE_EXHAUSTED": (8, 429),
    "FAILED_PRECONDITION": (9, 400),
    "ABORTED": (10, 409),
    "OUT_OF_RANGE": (11, 400),
    "UNIMPLEMENTED": (12, 501),
    "INTERNAL": (13, 500),
    "UNAVAILABLE": (14, 503),
    "DATA_LOSS": (15, 500),
    "UNAUTHENTICATED": (16, 401),
}
_FROM_GRPC = {"Grpc-Metadata-Content-Type": "application/grpc"}


class JsonError(Exception):
    """The body is not valid JSON for the request. The message matches Go's."""


class Gateway:
    """Translates JSON requests to calls of the gRPC services' handlers."""

    def __init__(self, api: Api) -> None:
        self._api = api
        self._methods: dict[str, tuple[str, MethodDescriptor]] = {}
        services = {
            service.full_name: service
            for file in (rpc_pb2.DESCRIPTOR, lock_pb2.DESCRIPTOR, election_pb2.DESCRIPTOR)
            for service in file.services_by_name.values()
        }
        for path, (service, method) in _PATHS.items():
            route = (f"{service}/{method}", services[service].methods_by_name[method])
            for prefix in ("/v3", "/v3beta"):
                self._methods[f"{prefix}/{path}"] = route
        self._unary = api.unary()
        self._streams = api.streams()

    async def serve(self, exchange: Exchange) -> None:
        """Serve a request under /v3 or /v3beta."""
        route = self._methods.get(exchange.path)
        if route is None:
            await exchange.refuse(404, "Not Found\n")
            return
        if exchange.method != "POST":
            await exchange.refuse(405, "Method Not Allowed\n")
            return
        name, method = route
        # As in etcd, the gateway authenticates only by token, not by client certificate.
        metadata = {name.removeprefix("grpc-metadata-"): value for name, value in exchange.headers.items()}
        call = Call(metadata)
        service, _, verb = name.partition("/")
        if verb in self._streams.get(service, {}):
            await self._serve_stream(exchange, call, method, self._streams[service][verb])
            return
        request_type, run = self._unary[service][verb]
        try:
            request = request_type()
            fill(request, first_value(await exchange.body()))
            reply = await self._cancel_on_disconnect(exchange, verb, self._api.unary_call(name, run, request, call))
        except JsonError as error:
            await _refuse(exchange, "INVALID_ARGUMENT", str(error))
        except StoreError as error:
            await _refuse(exchange, error.code, error.text)
        else:
            response = GetMessageClass(method.output_type).FromString(reply)
            await exchange.reply(200, JSON, _dumps(to_json(response)), _FROM_GRPC)

    async def _cancel_on_disconnect(self, exchange: Exchange, verb: str, calling: Coroutine[Any, Any, bytes]) -> bytes:
        """Await ``calling``, a call of the gRPC method named ``verb``, and return its encoded response.

        Lock and Campaign calls are cancelled if the HTTP client disconnects, so that a client that is gone does not
        acquire the lock.
        """
        if verb not in ("Lock", "Campaign"):
            return await calling
        call_task = asyncio.ensure_future(calling)
        disconnect_task = asyncio.ensure_future(exchange.wait_disconnected())
        exchange.keep_alive = False  # waiting for EOF consumes any pipelined request
        try:
            await asyncio.wait((call_task, disconnect_task), return_when=asyncio.FIRST_COMPLETED)
            if not call_task.done():
                raise ConnectionResetError("the client no longer waits")
            return call_task.result()
        finally:
            call_task.cancel()
            disconnect_task.cancel()
            await asyncio.gather(call_task, disconnect_task, return_exceptions=True)

    async def _serve_stream(
        self, exchange: Exchange, call: Call, method: MethodDescriptor, run: Callable[[Any, Call], Awaitable[None]]
    ) -> None:
        """Run a streaming method until it ends or the client disconnects."""
        duplex = _JsonDuplex(exchange, method)
        call_task = asyncio.ensure_future(run(duplex, call))
        disconnect_task: asyncio.Future[None] = asyncio.ensure_future(duplex.disconnected())
        try:
            await asyncio.wait((call_task, disconnect_task), return_when=asyncio.FIRST_COMPLETED)
            if call_task.done():
                call_task.result()
                duplex.begin()
                await exchange.end()
        except JsonError as error:
            await duplex.fail("UNKNOWN", str(error))
        except StoreError as error:
            await duplex.fail(error.code, error.text)
        finally:
            call_task.cancel()
            disconnect_task.cancel()
            await asyncio.gather(call_task, disconnect_task, return_exceptions=True)


class _JsonDuplex:
    """Adapts a gRPC stream to JSON: concatenated objects in the request body, one object per line in the response."""

    def __init__(self, exchange: Exchange, method: MethodDescriptor) -> None:
        self._exchange = exchange
        self._request = GetMessageClass(method.input_type)
        self._response = GetMessageClass(method.output_type)
        self._parts = exchange.parts()
        self._text = ""
        self._input_ended = asyncio.Event()

    async def receive(self) -> bytes | None:
        """Return the body's next JSON object as an encoded request, or None at the end of the body."""
        while True:
            self._text = self._text.lstrip()
            if self._text:
                try:
                    value, end = _DECODER.raw_decode(self._text)
                except json.JSONDecodeError as error:
                    if error.pos < len(self._text) and self._text[error.pos] not in '"':
                        raise _syntax_error(self._text, error) from None
                else:
                    self._text = self._text[end:]
                    message = self._request()
                    fill(message, value)
                    data: bytes = message.SerializeToString()
                    return data
            try:
                self._text += (await anext(self._parts)).decode()
            except StopAsyncIteration:
                self._input_ended.set()
                if self._text:
                    raise JsonError("unexpected EOF") from None
                return None

    async def send(self, *messages: bytes) -> None:
        self.begin()
        for data in messages:
            await self._exchange.chunk(_dumps({"result": to_json(self._response.FromString(data))}) + b"\n")

    def begin(self) -> None:
        if not self._exchange.answered:
            self._exchange.begin(200, JSON, _FROM_GRPC)

    async def disconnected(self) -> None:
        """Wait until the client disconnects, which can be detected only after its body has been read."""
        await self._input_ended.wait()
        await self._exchange.wait_disconnected()

    async def fail(self, code: str, text: str) -> None:
        number, status = _CODES[code]
        if not self._exchange.answered:
            await _refuse(self._exchange, code, text)
            return
        error = {"grpc_code": number, "http_code": status, "message": text, "http_status": _phrase(status)}
        await self._exchange.chunk(_dumps({"error": error}) + b"\n")
        await self._exchange.end()


async def _refuse(exchange: Exchange, code: str, text: str) -> None:
    number, status = _CODES[code]
    await exchange.reply(status, JSON, _dumps({"error": text, "code": number, "message": text}))


def _phrase(status: int) -> str:
    return HTTPStatus(status).phrase


# ---- messages as JSON

_DECODER = json.JSONDecoder()
_64_BITS = (FieldDescriptor.TYPE_INT64, FieldDescriptor.TYPE_UINT64)
_32_BITS = (FieldDescriptor.TYPE_INT32, FieldDescriptor.TYPE_UINT32)
_GO_TYPES = {
    FieldDescriptor.TYPE_INT64: "int64", FieldDescriptor.TYPE_UINT64: "uint64", FieldDescriptor.TYPE_INT32: "int32",
    FieldDescriptor.TYPE_UINT32: "uint32", FieldDescriptor.TYPE_BOOL: "bool", FieldDescriptor.TYPE_STRING: "string",
    FieldDescriptor.TYPE_BYTES: "[]uint8", FieldDescriptor.TYPE_MESSAGE: "map[string]json.RawMessage",
}  # fmt: skip


def _dumps(value: Any) -> bytes:
    return json.dumps(value, separators=(",", ":"), ensure_ascii=False).encode()


def _is_repeated(field: Any) -> bool:
    """Return whether a field is a list. protobuf 5 has only ``label``, and 7 only ``is_repeated``."""
    return field.is_repeated if hasattr(field, "is_repeated") else field.label == field.LABEL_REPEATED


def to_json(message: Any) -> dict[str, Any]:
    """Convert a message's set fields to JSON, using the field names of the .proto file."""
    fields: dict[str, Any] = {}
    for field, value in message.ListFields():
        is_list = _is_repeated(field)
        fields[field.name] = [_json_value(field, item) for item in value] if is_list else _json_value(field, value)
    return fields


def _json_value(field: FieldDescriptor, value: Any) -> Any:
    if field.type == FieldDescriptor.TYPE_MESSAGE:
        return to_json(value)
    if field.type == FieldDescriptor.TYPE_BYTES:
        return base64.b64encode(value).decode()
    if field.type in _64_BITS:
        return str(value)
    if field.type == FieldDescriptor.TYPE_ENUM:
        enum_value = _enum_of(field).values_by_number.get(value)
        return enum_value.name if enum_value is not None else value
    return value


def first_value(body: bytes) -> Any:
    """Parse the first JSON value of a body and, like Go, ignore the rest. An empty body is an empty request."""
    try:
        text = body.decode().lstrip()
    except UnicodeDecodeError:
        raise JsonError("invalid character '\\ufffd' looking for beginning of value") from None
    if not text:
        return {}
    try:
        value, _ = _DECODER.raw_decode(text)
    except json.JSONDecodeError as error:
        raise _syntax_error(text, error) from None
    return value


def _syntax_error(text: str, error: json.JSONDecodeError) -> JsonError:
    rest = text[error.pos :].lstrip()
    if not rest or error.msg.startswith("Unterminated"):
        return JsonError("unexpected EOF")
    context = {
        "Expecting property name enclosed in double quotes": "looking for beginning of object key string",
        "Expecting ':' delimiter": "after object key",
        "Expecting ',' delimiter": "after object key:value pair",
    }.get(error.msg, "looking for beginning of value")
    return JsonError(f"invalid character {_quoted(rest[0])} {context}")


def _quoted(character: str) -> str:
    return "'\\''" if character == "'" else f"'{character}'"


def fill(message: Any, value: Any) -> None:
    """Set a message's fields from JSON; raises ``JsonError``."""
    if not isinstance(value, dict):
        if value is None:
            return
        raise _mismatch(value, FieldDescriptor.TYPE_MESSAGE)
    fields = _fields(message.DESCRIPTOR)
    for name, field_value in value.items():
        field = fields.get(name)
        if field is None or field_value is None:
            continue
        if not _is_repeated(field):
            _set_field(message, field, field_value)
            continue
        if not isinstance(field_value, list):
            raise JsonError(f"json: cannot unmarshal {_json_type(field_value)} into Go value of type []json.RawMessage")
        target = getattr(message, field.name)
        for item in field_value:
            if field.type == FieldDescriptor.TYPE_MESSAGE:
                fill(target.add(), item)
            else:
                target.append(_scalar(field, item))


def _set_field(message: Any, field: FieldDescriptor, field_value: Any) -> None:
    if field.type == FieldDescriptor.TYPE_MESSAGE:
        target = getattr(message, field.name)
        target.SetInParent()
        fill(target, field_value)
    else:
        setattr(message, field.name, _scalar(field, field_value))


_FIELDS_BY_MESSAGE: dict[str, dict[str, FieldDescriptor]] = {}


def _fields(descriptor: Any) -> dict[str, FieldDescriptor]:
    """Return a message type's fields by their original and camel-case names."""
    fields = _FIELDS_BY_MESSAGE.get(descriptor.full_name)
    if fields is None:
        fields = {name: field for field in descriptor.fields for name in (field.name, field.json_name)}
        _FIELDS_BY_MESSAGE[descriptor.full_name] = fields
    return fields


def _scalar(field: FieldDescriptor, value: Any) -> Any:
    kind = field.type
    if kind == FieldDescriptor.TYPE_BYTES and isinstance(value, str):
        return _decode_base64(value)
    if kind == FieldDescriptor.TYPE_ENUM:
        return _enum(field, value)
    if kind in _64_BITS or kind in _32_BITS:
        return _integer(field, value)
    if kind == FieldDescriptor.TYPE_BOOL and isinstance(value, bool):
        return value
    if kind == FieldDescriptor.TYPE_STRING and isinstance(value, str):
        return value
    raise _mismatch(value, kind)


def _decode_base64(text: str) -> bytes:
    # Go accepts only padded standard base64, and reports the offset of the error.
    text = text.replace("\r", "").replace("\n", "")
    bad = re.search(r"[^A-Za-z0-9+/=]", text)
    if bad is not None:
        raise JsonError(f"illegal base64 data at input byte {bad.start()}")
    try:
        return base64.b64decode(text, validate=True)
    except binascii.Error:
        offset = text.find("=") if "=" in text else len(text)
        raise JsonError(f"illegal base64 data at input byte {min(offset, len(text) // 4 * 4)}") from None


def _enum(field: FieldDescriptor, value: Any) -> int:
    if isinstance(value, int) and not isinstance(value, bool):
        return value
    enum_value = _enum_of(field).values_by_name.get(value) if isinstance(value, str) else None
    if enum_value is None:
        raw = json.dumps(json.dumps(value, separators=(",", ":")))
        raise JsonError(f"unknown value {raw} for enum {_enum_of(field).full_name}")
    return int(enum_value.number)


def _enum_of(field: FieldDescriptor) -> EnumDescriptor:
    assert field.enum_type is not None
    return field.enum_type


def _integer(field: FieldDescriptor, value: Any) -> int:
    """Convert a JSON number, or a string that holds one, and check it against the range of the field's type."""
    if value == "":
        raise JsonError("unexpected end of JSON input")
    number = first_value(value.encode()) if isinstance(value, str) else value
    if not isinstance(number, int) or isinstance(number, bool):
        raise _mismatch(number, field.type)
    bits = 64 if field.type in _64_BITS else 32
    is_signed = field.type in (FieldDescriptor.TYPE_INT64, FieldDescriptor.TYPE_INT32)
    minimum = -(1 << (bits - 1)) if is_signed else 0
    if not minimum <= number < minimum + (1 << bits):
        raise JsonError(f"json: cannot unmarshal number {number} into Go value of type {_GO_TYPES[field.type]}")
    return number


def _json_type(value: Any) -> str:
    match value:
        case bool():
            return "bool"
        case int() | float():
            return "number"
        case str():
            return "string"
        case list():
            return "array"
        case None:
            return "null"
        case _:
            return "object"


def _mismatch(value: Any, kind: int) -> JsonError:
    shown = f"number {value}" if isinstance(value, float) else _json_type(value)
    return JsonError(f"json: cannot unmarshal {shown} into Go value of type {_GO_TYPES[kind]}")
