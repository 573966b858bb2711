"""A mypy plugin that reports an unknown key in ``pod.get("sepc")`` and ``"sepc" in pod``, as in ``pod["sepc"]``.

mypy accepts those, because a TypedDict may have more keys than it declares. Ours declare all that the API has.
A change of this file makes the next type check start from scratch.
"""

from mypy.errorcodes import TYPEDDICT_ITEM
from mypy.nodes import ComparisonExpr, StrExpr
from mypy.plugin import MethodContext, Plugin
from mypy.plugins.common import try_getting_str_literals
from mypy.plugins.default import typed_dict_get_callback
from mypy.types import Type, TypedDictType


def _report_unknown(context: MethodContext, keys: list[str]) -> None:
    if isinstance(context.type, TypedDictType):
        for key in keys:
            if key not in context.type.items:
                message = f'TypedDict "{context.type.fallback.type.name}" has no key "{key}"'
                context.api.fail(message, context.context, code=TYPEDDICT_ITEM)


def _check_get(context: MethodContext) -> Type:
    if context.args and context.args[0]:
        _report_unknown(context, try_getting_str_literals(context.args[0][0], context.arg_types[0][0]) or [])
    return typed_dict_get_callback(context)


def _check_in(context: MethodContext) -> Type:
    if isinstance(context.context, ComparisonExpr) and isinstance(key := context.context.operands[0], StrExpr):
        _report_unknown(context, [key.value])
    return context.default_return_type


_HOOKS = {
    "typing.Mapping.get": _check_get,
    "typing.Mapping.__contains__": _check_in,
    # If __contains__ fails, mypy tries __iter__, and reports only the errors of that.
    "typing.Iterable.__iter__": _check_in,
}


class UnknownKeys(Plugin):
    def get_method_hook(self, fullname: str):
        return _HOOKS.get(fullname)


def plugin(_version: str) -> type[Plugin]:
    return UnknownKeys
