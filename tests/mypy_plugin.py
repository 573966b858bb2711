"""A mypy plugin that reports misspelt keys of API objects.

For a known kind, it checks ``pod.get("sepc")`` and ``"sepc" in pod`` as mypy checks ``pod["sepc"]``. mypy accepts
those, because a TypedDict may have more keys than it declares. Ours declare all that the API has.

An object of any kind has further keys, so it must stay a ``dict[str, Any]``. Its ``metadata`` gets the keys and the
scalar types of ObjectMeta and ListMeta, and a key that is one typing error away from a common field is reported.

The API server also names fields in plain strings: in ``Field("port")``, in ``at("spec.type")``, and in any parameter
called ``field`` or ``fields``. Those must exist too, and there a key must be a literal, or it could not be checked.

A change of this file (but not of ``mypy_keys.py``) makes the next type check start from scratch.
"""

import re
import runpy
import string
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from mypy.errorcodes import LITERAL_REQ, TYPEDDICT_ITEM
from mypy.nodes import CallExpr, ComparisonExpr, DictExpr, Expression, MemberExpr, NameExpr, RefExpr, StrExpr
from mypy.plugin import FunctionContext, MethodContext, MethodSigContext, Plugin
from mypy.plugins.default import (
    typed_dict_get_callback,
    typed_dict_setdefault_callback,
    typed_dict_setdefault_signature_callback,
)
from mypy.typeops import try_getting_str_literals_from_type
from mypy.types import (
    AnyType,
    CallableType,
    Instance,
    LiteralType,
    TupleType,
    Type,
    TypedDictType,
    TypeOfAny,
    UninhabitedType,
    UnionType,
    flatten_nested_unions,
    get_proper_type,
)

# mypy loads a plugin by its path, so it can import nothing beside it.
_KEYS = runpy.run_path(str(Path(__file__).with_name("mypy_keys.py")))
_COMMON_FIELDS = ("apiVersion", "kind", "metadata", "spec", "status")
#: Keys of other documents that look like typing errors.
_OTHER_WORDS = {"apiVersions", "bind", "kid", "kinds", "Kind", "Metadata", "specs", "Spec", "stats", "Status"}
#: The annotation of each field. They are read as text, because mypy may check a module before it analyzes the stub.
_STUB = (Path(__file__).parents[1] / "minik8s/apimachinery/v1.pyi").read_text()
_CLASSES = {
    name: dict(re.findall(r'(\w+)"?: (?:Required\[)?([\w\[]+(?:, Any)?)', body))
    for name, body in re.findall(r"(?s)\n(?:class )?([A-Z]\w+)(.*?\n)(?=\n|\Z)", _STUB)
}
_METADATA = _CLASSES["ObjectMeta"] | _CLASSES["ListMeta"]
#: The defaults, validation, strategies and admission of built-in kinds.
_KIND_MODULES = re.compile(
    r"minik8s\.(api\.(validation|poddefaults|resourcequota)"
    r"|apiserver\.registry\.(?!customresource|managedfields)"
    r"|apiserver\.admission\.(?!expressions|policies|webhooks))"
)
_KIND_PACKAGES = ("minik8s.api.", "minik8s.apiserver.registry.", "minik8s.apiserver.admission.")
_RULES = "minik8s.api.validation.rules"
#: The parameters that name fields, of functions outside ``_KIND_PACKAGES`` or with other names than the usual ones.
_FIELD_PARAMETERS = {
    f"{_RULES}.Field": ("name",),
    f"{_RULES}.Items": ("name", "unique"),
    "minik8s.apimachinery.table.at": ("path",),
    "minik8s.apimachinery.meta.copy_fields": ("keys",),
    "minik8s.apimachinery.meta.omit": ("keys",),
    "minik8s.apimachinery.meta.pick": ("keys",),
}
#: This line number marks a dict type as metadata. It passes to variables and through ``or {}``, and unlike a
#: subclass it does not affect what can be assigned.
_METADATA_LINE = -2
_DICTS = ("builtins.dict", "typing.Mapping")


def _members(type_: Type) -> list[Type]:
    return [get_proper_type(member) for member in flatten_nested_unions([type_])]


def _is_in_kind_module(context: MethodContext | FunctionContext) -> bool:
    return bool(_KIND_MODULES.match(context.api.tree.fullname))


def _keys(context: MethodContext, key: Expression) -> list[str] | None:
    """Return the strings that a key can be, or None if it is computed."""
    if isinstance(key, StrExpr):
        return [key.value]
    members = [try_getting_str_literals_from_type(member) for member in _members(context.api.get_expression_type(key))]
    if all(members):
        return [string for strings in members for string in strings]
    if isinstance(key, NameExpr) and _is_in_kind_module(context):
        return _KEYS["strings_of"](Path(context.api.path).read_text(), key.name, key.line)
    return None


def _check_keys(context: MethodContext, receiver: Expression, keys: list[str] | None) -> None:
    """Report the keys that the receiver lacks. Of a union, one member must have each."""
    if keys is None and _is_in_kind_module(context):
        context.api.fail("TypedDict key must be a string literal", context.context, code=LITERAL_REQ)
    members = _members(context.api.lookup_type_or_none(receiver) or context.type)
    siblings = [member for member in members if isinstance(member, TypedDictType)]
    for key in keys or ():
        if key != _KEYS["FROM_CALLER"] and not any(key in member.items for member in (context.type, *siblings)):
            message = f'TypedDict "{context.type.fallback.type.name}" has no key "{key}"'
            context.api.fail(message, context.context, code=TYPEDDICT_ITEM)


def _check_get(context: MethodContext) -> Type:
    call = context.context
    if not isinstance(call, CallExpr) or not isinstance(call.callee, MemberExpr) or not any(context.args):
        return context.default_return_type
    key = context.args[0][0]
    keys = _keys(context, key)
    _check_keys(context, call.callee.expr, keys)
    if not keys:
        return context.default_return_type
    if _KEYS["FROM_CALLER"] in keys:
        return AnyType(TypeOfAny.special_form)
    text = context.api.named_generic_type("builtins.str", [])
    key_type = UnionType.make_union([LiteralType(key, text) for key in keys])
    # Ours are closed: a member of a union that lacks the key gives the default.
    closed = context.type.copy_modified(is_closed=True)
    return typed_dict_get_callback(context._replace(type=closed, arg_types=[[key_type], *context.arg_types[1:]]))


def _check_in(context: MethodContext) -> Type:
    if isinstance(context.context, ComparisonExpr):
        key, receiver = context.context.operands[:2]
        _check_keys(context, receiver, _keys(context, key))
    return context.default_return_type


def _has_empty_default(context: MethodContext | MethodSigContext) -> bool:
    default = context.args[1][0] if len(context.args) > 1 and context.args[1] else None
    return isinstance(default, DictExpr) and not default.items and isinstance(context.args[0][0], StrExpr)


def _setdefault_signature(context: MethodSigContext) -> CallableType:
    """Accept ``pod.setdefault("spec", {})``: defaulting also sees objects that lack required fields."""
    signature = typed_dict_setdefault_signature_callback(context)
    value = get_proper_type(signature.arg_types[-1])
    if _has_empty_default(context) and isinstance(value, TypedDictType):
        return signature.copy_modified(arg_types=[signature.arg_types[0], AnyType(TypeOfAny.special_form)])
    return signature


def _check_setdefault(context: MethodContext) -> Type:
    if _has_empty_default(context) and (value := context.type.items.get(context.args[0][0].value)):
        return value
    return typed_dict_setdefault_callback(context)


def _is_empty_dict(type_: Type) -> bool:
    return (
        isinstance(type_, Instance)
        and type_.type.fullname == "builtins.dict"
        and (isinstance(get_proper_type(type_.args[0]), UninhabitedType))
    )


def _empty_get_signature(context: MethodSigContext) -> CallableType:
    """Accept ``(pod or {}).get("spec")``. As a Pod has required fields, mypy takes ``{}`` for a dict of no keys."""
    signature = context.default_signature
    if not _is_empty_dict(context.type):
        return signature
    return signature.copy_modified(arg_types=[AnyType(TypeOfAny.special_form), *signature.arg_types[1:]])


def _has_path(owner: str, path: str) -> bool:
    """Return whether a class of the stub has the field at a dotted path. Any key may follow a map."""
    for name in path.split("."):
        if owner == "dict[str":  # but not ``dict[str, Any]``, which is a struct without fields
            return True
        owner = _CLASSES.get(owner, {}).get(name, "")
    return bool(owner)


def _strings(type_: Type) -> Iterator[str]:
    """Yield the literal strings of an argument, which may be a starred tuple."""
    for member in _members(type_):
        if isinstance(member, TupleType):
            yield from (string for item in member.items for string in _strings(item))
        else:
            yield from try_getting_str_literals_from_type(member) or ()


def _check_named_fields(parameters: tuple[str, ...], context: FunctionContext | MethodContext) -> Type:
    """Check the fields that a call names against its first argument, or against all types if that is no object."""
    if not _is_in_kind_module(context):
        return context.default_return_type
    first = [member for types in context.arg_types[:1] for type_ in types for member in _members(type_)]
    owners = [member.fallback.type.name for member in first if isinstance(member, TypedDictType)]
    for parameter, keywords, types in zip(context.callee_arg_names, context.arg_names, context.arg_types, strict=False):
        if parameter not in parameters:
            continue
        paths = [path for type_ in types for string in _strings(type_) for path in string.split()]
        if keywords and parameter not in keywords and all(keywords):  # ``**fields``; a capital marks a name in Go
            paths = [keyword for keyword in keywords if keyword[0].islower()]
        for path in paths:
            if not any(_has_path(owner, path) for owner in owners or _CLASSES):
                subject = f'"{owners[0]}" has no' if owners else "No API type has the"
                context.api.fail(f'{subject} key "{path}"', context.context, code=TYPEDDICT_ITEM)
    return context.default_return_type


def _check_table(context: FunctionContext) -> Type:
    """Check that one type has all the fields of a ``Table``, so that ``port`` for ``ports`` is found too."""
    entries = [entry for entry in context.args[0] if isinstance(entry, CallExpr) and isinstance(entry.callee, RefExpr)]
    firsts = [entry.args[0] for entry in entries if entry.callee.fullname in (f"{_RULES}.Field", f"{_RULES}.Items")]
    keys = {first.value for first in firsts if isinstance(first, StrExpr)}
    if len(keys) > 1 and not any(keys <= fields.keys() for fields in _CLASSES.values()):
        context.api.fail(f"No API type has all of {', '.join(sorted(keys))}", context.context, code=TYPEDDICT_ITEM)
    return context.default_return_type


def _typing_errors(word: str) -> Iterator[str]:
    """Yield the word with one letter dropped, swapped with the next, added or replaced."""
    for cut in range(len(word) + 1):
        head = word[:cut]
        tail = word[cut:]
        yield head + tail[1:]
        yield head + tail[1:2] + tail[:1] + tail[2:]
        for letter in string.ascii_letters:
            yield head + letter + tail
            yield head + letter + tail[1:]


_MEANT = {typo: field for field in _COMMON_FIELDS for typo in {*_typing_errors(field)} - {field} - _OTHER_WORDS}


def _is_json(receiver: Type) -> bool:
    is_dict = isinstance(receiver, Instance) and receiver.type.fullname in _DICTS
    return is_dict and isinstance(get_proper_type(receiver.args[1]), AnyType)


def _literal_key(context: MethodContext) -> str | None:
    if isinstance(context.context, ComparisonExpr):
        key = context.context.operands[0]
    else:
        key = context.args[0][0] if context.args and context.args[0] else None
    return key.value if isinstance(key, StrExpr) else None


_KEYED_METHODS = ("__getitem__", "__setitem__", "__contains__", "__iter__", "get", "pop", "setdefault")
_HOOKS = {
    "typing.Mapping.get": _check_get,
    "typing._TypedDict.setdefault": _check_setdefault,
    "typing.Mapping.__contains__": _check_in,
    # If __contains__ fails, mypy tries __iter__, and reports only the errors of that.
    "typing.Iterable.__iter__": _check_in,
}
_SIGNATURE_HOOKS = {"typing._TypedDict.setdefault": _setdefault_signature, "builtins.dict.get": _empty_get_signature}


class UnknownKeys(Plugin):
    def get_function_hook(self, fullname: str):
        if fullname == f"{_RULES}.Table":
            return _check_table
        if fullname in _FIELD_PARAMETERS or fullname.startswith(_KIND_PACKAGES):
            return partial(_check_named_fields, _FIELD_PARAMETERS.get(fullname, _KEYS["FIELD_PARAMETERS"]))
        return None

    def get_method_signature_hook(self, fullname: str):
        return _SIGNATURE_HOOKS.get(fullname)

    def get_method_hook(self, fullname: str):
        owner, _, method = fullname.rpartition(".")
        if fullname in _HOOKS or (owner in _DICTS and method in _KEYED_METHODS):
            return partial(self._check, fullname)
        return self.get_function_hook(fullname)

    def _check(self, fullname: str, context: MethodContext) -> Type:
        if isinstance(context.type, TypedDictType) and fullname in _HOOKS:
            return _HOOKS[fullname](context)
        key = _literal_key(context)
        if key is None or not _is_json(context.type):
            return context.default_return_type
        method = fullname.rpartition(".")[2]
        if context.type.line == _METADATA_LINE:
            return self._metadata_field(context, method, key)
        if key in _MEANT:
            message = f'Unknown key "{key}"; did you mean "{_MEANT[key]}"?'
            context.api.fail(message, context.context, code=TYPEDDICT_ITEM)
        # An annotation says more, as in ``metadata: ObjectMeta = ...``.
        is_annotated = isinstance(get_proper_type(context.api.type_context[-1]), TypedDictType)
        if key == "metadata" and method in ("__getitem__", "setdefault", "get") and not is_annotated:
            plain = context.api.named_generic_type("builtins.dict", list(context.type.args))
            metadata = Instance(plain.type, plain.args, _METADATA_LINE)
            return UnionType([metadata, context.default_return_type]) if method == "get" else metadata
        return context.default_return_type

    def _metadata_field(self, context: MethodContext, method: str, key: str) -> Type:
        if key not in _METADATA:
            context.api.fail(f'"metadata" has no key "{key}"', context.context, code=TYPEDDICT_ITEM)
        elif method == "__getitem__" and _METADATA[key] in ("str", "int"):
            return context.api.named_generic_type(f"builtins.{_METADATA[key]}", [])
        elif method == "get":
            return context.type.args[1]  # plain Any: most fields are optional only in the schema
        return context.default_return_type


def plugin(_version: str) -> type[Plugin]:
    return UnknownKeys
