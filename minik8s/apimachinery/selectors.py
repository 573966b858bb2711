"""Label and field selectors. Upstream: ``pkg/labels`` and ``pkg/fields``.

``parse_labels`` reads the query string form (``app=web,tier in (a,b),!legacy``), ``from_label_selector`` the object
form (``matchLabels``/``matchExpressions``) and ``parse_fields`` field selectors. Each result has a ``matches``
method that is cheap enough to call for every object of a list. Syntax errors raise ``SelectorError`` with upstream's
message.
"""

import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any, NamedTuple, override

from minik8s.apimachinery import names
from minik8s.apimachinery.errors import FieldError, aggregate, forbidden_field, invalid_value, quote, required

IN = "in"
NOT_IN = "notin"
EXISTS = "exists"
NOT_EXISTS = "!"
EQUALS = "="
NOT_EQUALS = "!="
GREATER = "gt"
LESS = "lt"


class SelectorError(ValueError):
    """The selector is malformed."""


#: From this many requirements or values on, an index replaces the linear scan.
_INDEX_THRESHOLD = 16
_MAX_CACHED_RESULTS = 4096


class _Values(tuple[str, ...]):
    """A tuple of values with a constant-time membership test."""

    def __init__(self, values: Iterable[str]) -> None:
        self._members = frozenset(self)

    @override
    def __contains__(self, value: object) -> bool:
        return value in self._members


def _values(values: Iterable[str]) -> tuple[str, ...]:
    items = tuple(values)
    return items if len(items) < _INDEX_THRESHOLD else _Values(items)


class Requirement(NamedTuple):
    """One condition of a label selector, such as ``tier in (a,b)``."""

    key: str
    operator: str
    values: tuple[str, ...] = ()

    def matches(self, labels: Mapping[str, str]) -> bool:
        value = labels.get(self.key)
        operator = self.operator
        if operator in (EQUALS, IN):
            return value is not None and value in self.values
        if operator in (NOT_EQUALS, NOT_IN):
            return value is None or value not in self.values
        if operator == EXISTS:
            return value is not None
        if operator == NOT_EXISTS:
            return value is None
        return value is not None and _compares(value, operator, self.values[0])

    @override
    def __str__(self) -> str:
        if self.operator == EXISTS:
            return self.key
        if self.operator == NOT_EXISTS:
            return f"!{self.key}"
        if self.operator in (IN, NOT_IN):
            return f"{self.key} {self.operator} ({','.join(sorted(self.values))})"
        symbol = {GREATER: ">", LESS: "<"}.get(self.operator, self.operator)
        return f"{self.key}{symbol}{self.values[0]}"


#: A 64-bit integer has no more digits.
_INTEGER = re.compile(r"[+-]?\d{1,19}", re.ASCII)


def _compares(value: str, operator: str, limit: str) -> bool:
    if not _INTEGER.fullmatch(value) or not _INTEGER.fullmatch(limit):
        return False
    return int(value) > int(limit) if operator == GREATER else int(value) < int(limit)


class Selector:
    """A label selector: all its requirements must match. An empty selector matches everything."""

    __slots__ = ("requirements",)

    def __init__(self, requirements: tuple[Requirement, ...] = ()) -> None:
        self.requirements = requirements

    def matches(self, labels: Mapping[str, str]) -> bool:
        return all(r.matches(labels) for r in self.requirements)

    @property
    def empty(self) -> bool:
        return not self.requirements

    def exact_match(self, key: str) -> str | None:
        """Return the single value that the selector requires for ``key``, or None. This enables index lookups."""
        for requirement in self.requirements:
            if requirement.key == key and requirement.operator in (EQUALS, IN) and len(requirement.values) == 1:
                return requirement.values[0]
        return None

    @override
    def __str__(self) -> str:
        return ",".join(map(str, self.requirements))

    @override
    def __eq__(self, other: object) -> bool:
        return isinstance(other, Selector) and type(other) is type(self) and self.requirements == other.requirements

    @override
    def __hash__(self) -> int:
        return hash(self.requirements)


class _Nothing(Selector):
    __slots__ = ()

    @override
    def matches(self, labels: Mapping[str, str]) -> bool:
        return False

    @property
    @override
    def empty(self) -> bool:
        return False


class _Indexed(Selector):
    """A label selector for many requirements, which indexes them by key and caches the result for each label."""

    __slots__ = ("_by_key", "_required_keys", "_results")

    def __init__(self, requirements: tuple[Requirement, ...]) -> None:
        super().__init__(requirements)
        self._by_key: dict[str, list[Requirement]] = {}
        for requirement in requirements:
            self._by_key.setdefault(requirement.key, []).append(requirement)
        #: The label keys that an object must have to match.
        self._required_keys = {requirement.key for requirement in requirements if not requirement.matches({})}
        self._results: dict[tuple[str, str], bool] = {}

    @override
    def matches(self, labels: Mapping[str, str]) -> bool:
        if len(self._required_keys) > len(labels) or not all(key in labels for key in self._required_keys):
            return False
        return all(self._allows(key, value) for key, value in labels.items() if key in self._by_key)

    def _allows(self, key: str, value: str) -> bool:
        result = self._results.get((key, value))
        if result is None:
            if len(self._results) >= _MAX_CACHED_RESULTS:
                self._results.clear()
            result = all(r.matches({key: value}) for r in self._by_key[key])
            self._results[key, value] = result
        return result


def _selector(requirements: Iterable[Requirement]) -> Selector:
    """Build a selector with its requirements sorted by key."""
    ordered = tuple(sorted(requirements, key=lambda r: r.key))
    return Selector(ordered) if len(ordered) < _INDEX_THRESHOLD else _Indexed(ordered)


EVERYTHING = Selector()
NOTHING: Selector = _Nothing()

# --- label selectors as text ------------------------------------------------------------------------------------

_TOKEN = re.compile(r"[ \t\r\n]*(==|!=|[=!<>(),]|[^ \t\r\n=!<>(),]+|$)")
_BINARY = {"in": IN, "notin": NOT_IN, "=": EQUALS, "==": EQUALS, "!=": NOT_EQUALS, ">": GREATER, "<": LESS}
_SPECIAL = frozenset(("==", "!=", "=", "!", "<", ">", "(", ")", ",", ""))


def parse_labels(text: str) -> Selector:
    """Parse a label selector in query string form."""
    if not text:
        return EVERYTHING
    return _selector(_LabelParser(text).parse())


class _LabelParser:
    """A parser for upstream's label selector grammar. The token "" marks the end of input."""

    def __init__(self, text: str) -> None:
        self.tokens = _tokens(text)
        self.position = 0

    def peek(self) -> str:
        return self.tokens[self.position]

    def take(self) -> str:
        token = self.tokens[self.position]
        # Stay on the end token once it is reached.
        self.position = min(self.position + 1, len(self.tokens) - 1)
        return token

    def parse(self) -> Iterator[Requirement]:
        while self.peek():
            if self.peek() in _SPECIAL and self.peek() != "!":
                raise SelectorError(f"found '{self.peek()}', expected: !, identifier, or 'end of string'")
            try:
                yield self.requirement()
            except SelectorError as error:
                raise SelectorError(f"unable to parse requirement: {error}") from None
            token = self.take()
            if not token:
                return
            if token != ",":
                raise SelectorError(f"found '{token}', expected: ',' or 'end of string'")
            if self.peek() in _SPECIAL and self.peek() != "!":
                raise SelectorError(f"found '{self.peek()}', expected: identifier after ','")

    def requirement(self) -> Requirement:
        negated = self.peek() == "!"
        if negated:
            self.take()
        key = self.take()
        if key in _SPECIAL:
            raise SelectorError(f"found '{key}', expected: identifier")
        if problems := names.qualified_name(key):
            raise SelectorError(str(invalid_value("<nil>", key, "; ".join(problems))))
        if negated:
            return Requirement(key, NOT_EXISTS)
        if self.peek() in ("", ","):
            return Requirement(key, EXISTS)
        token = self.take()
        if token not in _BINARY:
            raise SelectorError(f"found '{token}', expected: in, notin, =, ==, !=, gt, lt")
        operator = _BINARY[token]
        values = self.value_set() if operator in (IN, NOT_IN) else (self.exact_value(),)
        return _new_requirement(key, operator, values)

    def value_set(self) -> tuple[str, ...]:
        if self.peek() != "(":
            raise SelectorError(f"found '{self.take()}' expected: '('")
        self.take()
        values: list[str] = []
        expect_value = True
        while True:
            token = self.take()
            if token == ")" or token == ",":
                if expect_value:
                    values.append("")
                if token == ")":
                    return tuple(sorted(set(values)))
                expect_value = True
            elif not expect_value:
                raise SelectorError(f"found '{token}', expected: ',' or ')'")
            elif token in _SPECIAL:
                raise SelectorError(f"found '{token}', expected: ',', or identifier")
            else:
                values.append(token)
                expect_value = False

    def exact_value(self) -> str:
        if self.peek() in ("", ","):
            return ""
        token = self.take()
        if token in _SPECIAL:
            raise SelectorError(f"found '{token}', expected: identifier")
        return token


def _tokens(text: str) -> list[str]:
    tokens: list[str] = []
    position = 0
    while position < len(text):
        match = _TOKEN.match(text, position)
        assert match, "every character belongs to a token"
        if match[1]:
            tokens.append(match[1])
        position = match.end()
    return [*tokens, ""]


def _new_requirement(key: str, operator: str, values: tuple[str, ...]) -> Requirement:
    """Build a requirement, validating its values by upstream's rules."""
    problems: list[str] = []
    if operator in (IN, NOT_IN) and not values:
        problems.append(
            str(invalid_value("values", list(values), "for 'in', 'notin' operators, values set can't be empty"))
        )
    for i, value in enumerate(values):
        if operator in (GREATER, LESS) and not _INTEGER.fullmatch(value):
            detail = "for 'Gt', 'Lt' operators, the value must be an integer"
            problems.append(str(invalid_value(f"values[{i}]", value, detail)))
        if messages := names.label_value(value):
            problems.append(str(invalid_value(f"values[{i}][{key}]", value, "; ".join(messages))))
    if problems:
        raise SelectorError(aggregate(problems))
    return Requirement(key, operator, _values(values))


# --- label selectors as objects ---------------------------------------------------------------------------------

_OPERATORS = {"In": IN, "NotIn": NOT_IN, "Exists": EXISTS, "DoesNotExist": NOT_EXISTS, "Gt": GREATER, "Lt": LESS}


def from_label_selector(selector: Mapping[str, Any] | None) -> Selector:
    """Convert a ``metav1.LabelSelector``. None selects nothing; an empty selector selects everything."""
    if selector is None:
        return NOTHING
    requirements = [Requirement(k, EQUALS, (v,)) for k, v in (selector.get("matchLabels") or {}).items()]
    requirements += map(from_expression, selector.get("matchExpressions") or ())
    return _selector(requirements)


def from_expression(expression: Mapping[str, Any]) -> Requirement:
    """Convert one ``matchExpressions`` entry of a label selector or node selector (which adds Gt and Lt)."""
    operator = _OPERATORS.get(expression.get("operator", ""))
    if operator is None:
        raise SelectorError(f"{quote(expression.get('operator', ''))} is not a valid label selector operator")
    return Requirement(expression["key"], operator, _values(expression.get("values") or ()))


def from_set(labels: Mapping[str, str]) -> Selector:
    """Convert a plain label map, as in Services and ReplicationControllers, to a selector that requires every label."""
    return Selector(tuple(Requirement(k, EQUALS, (labels[k],)) for k in sorted(labels)))


def required_labels(selector: Selector) -> dict[str, str]:
    """Return the labels for which a selector accepts only one value."""
    return {
        requirement.key: requirement.values[0]
        for requirement in selector.requirements
        if requirement.operator in (EQUALS, IN) and len(requirement.values) == 1
    }


def validate_label_selector(selector: Mapping[str, Any] | None, path: str) -> list[FieldError]:
    """Return all validation errors of a ``LabelSelector``."""
    if selector is None:
        return []
    errors: list[FieldError] = []
    for key, value in (selector.get("matchLabels") or {}).items():
        errors += [invalid_value(f"{path}.matchLabels", key, message) for message in names.qualified_name(key)]
        errors += [invalid_value(f"{path}.matchLabels", value, message) for message in names.label_value(value)]
    for i, expression in enumerate(selector.get("matchExpressions") or ()):
        errors += validate_expression(expression, f"{path}.matchExpressions[{i}]")
    return errors


def validate_expression(expression: Mapping[str, Any], path: str) -> list[FieldError]:
    """Return the validation errors of a ``LabelSelectorRequirement``."""
    errors: list[FieldError] = []
    operator = expression.get("operator", "")
    values = expression.get("values") or ()
    key = expression.get("key", "")
    if operator in ("In", "NotIn"):
        if not values:
            errors.append(required(f"{path}.values", "must be specified when `operator` is 'In' or 'NotIn'"))
    elif operator in ("Exists", "DoesNotExist"):
        if values:
            detail = "may not be specified when `operator` is 'Exists' or 'DoesNotExist'"
            errors.append(forbidden_field(f"{path}.values", detail))
    else:
        errors.append(invalid_value(f"{path}.operator", operator, "not a valid selector operator"))
    errors += [invalid_value(f"{path}.key", key, message) for message in names.qualified_name(key)]
    for i, value in enumerate(values):
        errors += [invalid_value(f"{path}.values[{i}]", value, message) for message in names.label_value(value)]
    return errors


# --- field selectors --------------------------------------------------------------------------------------------


class FieldTerm(NamedTuple):
    field: str
    equal: bool
    value: str


class FieldSelector:
    """A field selector: equality and inequality terms on the selectable fields of a kind."""

    __slots__ = ("_excluded", "_required", "terms")

    def __init__(self, terms: tuple[FieldTerm, ...] = ()) -> None:
        self.terms = terms
        self._required = [term for term in dict.fromkeys(terms) if term.equal]
        self._excluded: dict[str, set[str]] = {}
        for term in terms:
            if not term.equal:
                self._excluded.setdefault(term.field, set()).add(term.value)

    def matches(self, fields: Mapping[str, str]) -> bool:
        # With several required values for one field, this fails by the second term.
        if not all(fields.get(term.field, "") == term.value for term in self._required):
            return False
        return not self._excluded or not any(fields.get(f, "") in values for f, values in self._excluded.items())

    @property
    def empty(self) -> bool:
        return not self.terms

    def exact_match(self, field: str) -> str | None:
        return next((term.value for term in self.terms if term.field == field and term.equal), None)

    def transform(self, rename: Callable[[str], str]) -> FieldSelector:
        """Return the selector with each field mapped by ``rename``, which raises for an unsupported field."""
        return FieldSelector(tuple(FieldTerm(rename(term.field), term.equal, term.value) for term in self.terms))

    @override
    def __str__(self) -> str:
        return ",".join(f"{term.field}{'=' if term.equal else '!='}{_escape(term.value)}" for term in self.terms)


EVERY_FIELD = FieldSelector()
_FIELD_TERM = re.compile(r"([^=]*?)(!=|==|=)(.*)", re.DOTALL)


def parse_fields(text: str) -> FieldSelector:
    """Parse a field selector such as ``status.phase!=Running,spec.nodeName=n1``."""
    if not text:
        return EVERY_FIELD
    terms = []
    for part in sorted(_split_fields(text)):
        if not part:
            continue
        match = _FIELD_TERM.fullmatch(part)
        if not match:
            raise SelectorError(f"invalid selector: '{text}'; can't understand '{part}'")
        if match[1] or match[3]:  # like upstream, ignore a term whose field and value are both empty
            terms.append(FieldTerm(match[1], match[2] != "!=", _unescape(match[3])))
    return FieldSelector(tuple(terms))


def _split_fields(text: str) -> list[str]:
    """Split a field selector at its unescaped commas."""
    parts = []
    start = 0
    escaped = False
    for i, character in enumerate(text):
        if escaped:
            escaped = False
        elif character == "\\":
            escaped = True
        elif character == ",":
            parts.append(text[start:i])
            start = i + 1
    return [*parts, text[start:]]


def _unescape(text: str) -> str:
    unescaped = []
    escaped = False
    for character in text:
        if escaped:
            if character not in "\\,=":
                raise SelectorError(f"invalid field selector: invalid escape sequence: \\{character}")
            unescaped.append(character)
            escaped = False
        elif character == "\\":
            escaped = True
        elif character in ",=":
            raise SelectorError(f"invalid field selector: unescaped character in value: {ord(character)}")
        else:
            unescaped.append(character)
    if escaped:
        raise SelectorError("invalid field selector: invalid escape sequence: \\")
    return "".join(unescaped)


def _escape(text: str) -> str:
    return text.replace("\\", "\\\\").replace(",", "\\,").replace("=", "\\=")
