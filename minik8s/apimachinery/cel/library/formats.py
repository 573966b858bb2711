"""The CEL format library: ``format.dns1123Label().validate(name)`` returns the validation errors, if any."""

import math
from collections.abc import Callable

from minik8s.apimachinery import names
from minik8s.apimachinery.cel.errors import Budget
from minik8s.apimachinery.cel.functions import Library
from minik8s.apimachinery.cel.library.urls import url_error
from minik8s.apimachinery.cel.values import NONE, Optional, named
from minik8s.apimachinery.strfmt import format_named

formats = Library()
_FORMAT = "kubernetes.NamedFormat"


@named(_FORMAT)
class Format:
    """A named format. ``problems`` returns the validation errors of a string.

    ``pattern_size`` is the length of the regular expression by which upstream prices a validation.
    """

    def __init__(self, problems: Callable[[str], list[str]], pattern_size: int) -> None:
        self.problems = problems
        self.pattern_size = pattern_size


def _prefix(problems: Callable[[str], list[str]]) -> Callable[[str], list[str]]:
    """Adapt a name validator to ``generateName`` prefixes, which may end in a dash."""
    return lambda text: problems(text[:-1] + "a" if len(text) > 1 and text.endswith("-") else text)


def _schema(name: str, problem: str) -> Callable[[str], list[str]]:
    """Return a validator that reports ``problem`` for strings that are not in the OpenAPI format ``name``."""
    matches = format_named(name)
    assert matches
    return lambda text: [] if matches(text) else [problem]


def _uri(text: str) -> list[str]:
    reason = url_error(text)
    return [reason] if reason else []


_FORMATS = {
    "dns1123Label": Format(names.dns1123_label, 30),
    "dns1123Subdomain": Format(names.dns1123_subdomain, 60),
    "dns1035Label": Format(names.dns1035_label, 30),
    "qualifiedName": Format(names.qualified_name, 60),
    "dns1123LabelPrefix": Format(_prefix(names.dns1123_label), 30),
    "dns1123SubdomainPrefix": Format(_prefix(names.dns1123_subdomain), 60),
    "dns1035LabelPrefix": Format(_prefix(names.dns1035_label), 30),
    "labelValue": Format(names.label_value, 40),
    "uri": Format(_uri, 1103),
    "uuid": Format(_schema("uuid", "does not match the UUID format"), 70),
    "byte": Format(_schema("byte", "invalid base64"), 84),
    "date": Format(_schema("date", "invalid date"), 71),
    "datetime": Format(_schema("datetime", "invalid datetime"), 71),
}

for _name, _format in _FORMATS.items():
    formats.add(f"format.{_name}() -> {_FORMAT}", lambda named_format=_format: named_format)


@formats(f"format.named(string) -> optional_type<{_FORMAT}>")
def format_by_name(name: str) -> Optional:
    named_format = _FORMATS.get(name)
    return Optional(named_format) if named_format else NONE


@formats(f"({_FORMAT}).validate(string) -> optional_type<list<string>>", metered=True, base_cost=15)
def validate(budget: Budget, named_format: Format, text: str) -> Optional:
    budget.spend(math.ceil((len(text) + 1) / 10) * math.ceil(named_format.pattern_size / 4))
    problems = named_format.problems(text)
    return Optional(problems) if problems else NONE
