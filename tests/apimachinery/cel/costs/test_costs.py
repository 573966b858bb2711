"""Estimated rule costs. The expected figures are a real API server's for the same rule and schema."""

from typing import Any

import pytest

from minik8s.apimachinery.cel.costs import estimate_cost, shape
from minik8s.apimachinery.cel.schemas import as_resource, schema_type
from minik8s.apimachinery.meta import Object


def cost(schema: Object, rule: str) -> int:
    size = shape(schema)
    kind = schema_type(schema, "selfType")
    assert size is not None
    return estimate_cost(rule, {"self": kind, "oldSelf": kind}, size)


def of(kind: str) -> Object:
    """Return the schema for a type name, a string format or ``int-or-string``."""
    if kind == "int-or-string":
        return {"x-kubernetes-int-or-string": True}
    return {"type": "string", "format": kind} if kind in ("date", "date-time", "duration", "byte") else {"type": kind}


def array(items: Object, most: int | None = None) -> Object:
    return {"type": "array", "items": items, **({} if most is None else {"maxItems": most})}


def mapping(values: Object, most: int | None = None) -> Object:
    limit = {} if most is None else {"maxProperties": most}
    return {"type": "object", "additionalProperties": values, **limit}


def text(most: int | None = None, **more: Any) -> Object:
    return {"type": "string", **more, **({} if most is None else {"maxLength": most})}


REQUIRED = {"type": "object", "properties": {"required": text(), "optional": text()}, "required": ["required"]}


@pytest.mark.parametrize(
    ("kind", "rule", "unlimited", "most", "limited"),
    [
        ("number", "self.all(x, true)", 4718591, 10, 32),
        ("string", "self.all(x, true)", 3145727, 20, 62),
        ("boolean", "self.all(x, true)", 1887437, 5, 17),
        ("int-or-string", "self.all(x, true)", 4718591, 10, 32),
        ("duration", "self.all(x, true)", 2359295, 5, 17),
        ("date", "self.all(x, true)", 725936, 15, 47),
        ("date-time", "self.all(x, true)", 428963, 25, 77),
        ("number", "self[1] == 0.0", 2, 5000, 2),
        ("number", "self[3] == 0.0", 2, 0, 2),
        ("string", "self[1] == self[1]", 314577, 8, 314577),
        ("int-or-string", "self[0] == 5", 3, 10, 3),
        ("boolean", "self[0] == false", 2, 25, 2),
        ("duration", "self[0].getHours() == 2", 4, 525, 4),
        ("date", "self[2].getDayOfMonth() == 13", 4, 42, 4),
        ("number", "self.all(x, x == 0.0)", 6291454, 3 * 1024 * 2048, 25165826),
    ],
)
def test_list_rule_costs_match_upstream(kind: str, rule: str, unlimited: int, most: int, limited: int) -> None:
    assert (cost(array(of(kind)), rule), cost(array(of(kind), most), rule)) == (unlimited, limited)


@pytest.mark.parametrize(
    ("kind", "rule", "unlimited", "most", "limited"),
    [
        ("number", "self.all(x, true)", 1348169, 10, 32),
        ("string", "self.all(x, true)", 1179647, 3, 11),
        ("boolean", "self.all(x, true)", 943718, 100, 302),
        ("int-or-string", "self.all(x, true)", 1348169, 15, 47),
        ("duration", "self.all(x, true)", 1048577, 5, 17),
        ("date", "self.all(x, true)", 524288, 10, 32),
        ("date-time", "self.all(x, true)", 349526, 25, 77),
        ("number", 'self["x"] == 0.0', 2, 0, 2),
        ("integer", "oldSelf.size() == self.size()", 5, 10, 5),
        ("date-time", 'self["a"] == self["b"]', 8, 7, 8),
        ("duration", 'self["c"] == self["d"]', 8, 42, 8),
    ],
)
def test_map_rule_costs_match_upstream(kind: str, rule: str, unlimited: int, most: int, limited: int) -> None:
    assert (cost(mapping(of(kind)), rule), cost(mapping(of(kind), most), rule)) == (unlimited, limited)


@pytest.mark.parametrize(
    ("rule", "unlimited", "most", "limited"),
    [
        ("self.contains('test')", 314574, 10, 5),
        ("self.startsWith('test')", 2, 15, 2),
        ("self.endsWith('test')", 2, 30, 2),
        ('size(self + "hello") > size("hello")', 314578, 4, 7),
        ('self.matches("x")', 314574, 50, 22),
        ('"".matches("(((((((((())))))))))[0-9]")', 7, 10, 7),
        ('self.matches("")', 1, 100, 1),
        ('self == "x"', 2, 0, 1),
        ("self.find('[0-9]+') == ''", 629147, 10, 11),
        ("self.lowerAscii() == 'lower!'", 314575, 10, 6),
    ],
)
def test_string_rule_costs_match_upstream(rule: str, unlimited: int, most: int, limited: int) -> None:
    assert (cost(text(), rule), cost(text(most), rule)) == (unlimited, limited)


def test_enum_string_is_bounded_by_its_longest_value() -> None:
    choices = ["A", "B", "C", "LongValue"]
    assert cost(text(enum=choices), "self.contains('A')") == 2
    assert cost(text(1000, enum=choices), "self.contains('A')") == 401


def _joined(most: int | None) -> Object:
    return array(text(most), most)


def _nested(most: int | None) -> Object:
    return array(mapping(REQUIRED, most), most)


def _parts(**lengths: int | None) -> Object:
    return {"type": "object", "properties": {name: text(length) for name, length in lengths.items()}}


@pytest.mark.parametrize(
    ("schema", "rule", "expected"),
    [
        (array(array(of("number"))), "self.all(x, true)", 3145727),
        (array(array(of("number"))), "self[0][0] == -1.0", 3),
        (array(REQUIRED), "self.all(x, true)", 555128),
        (array(REQUIRED, 50), "self.all(x, true)", 152),
        (array(REQUIRED), "self[0] == null", 2),
        (array(mapping(of("number"))), "self.all(x, x.y == 25.2)", 6291452),
        (array(mapping(of("number")), 12), "self.all(x, x.y == 25.2)", 74),
        (array(mapping(of("number"))), "self[0].x > 2.0", 4),
        (array(of("number"), 10), "self.all(x, self.all(y, true))", 352),
        (array(of("number"), 10), "self.all(x, self.all(y, self.all(z, true)))", 3552),
        (mapping(text()), "self.all(x, x.contains(self[x]))", 2752507),
        (mapping(text(10), 10), "self.all(x, x.contains(self[x]))", 72),
        (_nested(None), 'self.all(x, x["y"].required == "z")', 7340027),
        (_nested(10), 'self.all(x, x["y"].required == "z")', 72),
        (_joined(None), "self.join(' ') == 'aa bb'", 329853068905),
        (_joined(10), "self.join(' ') == 'aa bb'", 43),
        (_joined(None), "self.isSorted() == true", 329854432052),
        (_joined(10), "self.isSorted() == true", 52),
        (_parts(str=None, before=2, after=4), "self.str.replace(self.before, self.after) == 'fifteen letters'", 629154),
        (_parts(str=4, before=2, after=4), "self.str.replace(self.before, self.after) == 'fifteen letters'", 12),
        (_parts(str=None, separator=None), "self.str.split(self.separator) == []", 629160),
        (_parts(str=10, separator=10), "self.str.split(self.separator) == []", 22),
        (of("int-or-string"), "isQuantity(self)", 314574),
        ({"x-kubernetes-int-or-string": True, "maxLength": 20}, "isQuantity(self)", 9),
        ({"type": "string", "format": "byte"}, "self == b'x'", 2),
        ({"type": "string", "format": "byte", "maxLength": 0}, "self == b'x'", 1),
    ],
)
def test_nested_schema_rule_costs_match_upstream(schema: Object, rule: str, expected: int) -> None:
    assert cost(schema, rule) == expected


def test_nested_loops_over_an_unbounded_list_exceed_the_cost_limit() -> None:
    assert cost(array(of("number")), "self.all(x, self.all(y, true))") > 10_000_000


def test_metadata_name_is_bounded_by_the_maximum_name_length() -> None:
    resource = as_resource({"type": "object"})
    assert cost(resource, "self.metadata.name.contains('x')") == 105
    assert cost(resource, "self.metadata.generateName.contains('x')") == 104


@pytest.mark.parametrize(
    ("expression", "expected"),
    [
        ("sets.contains([1, 2, 3, 4], [2, 3])", 29),
        ("sets.equivalent([1, 2, 3], [3u, 2.0, 1])", 39),
        ("lists.range(4) == [0, 1, 2, 3]", 26),
        ("[[1, 2], 3].flatten(2) == [1, 2, 3]", 46),
        ("ip('192.168.0.1').isLoopback()", 3),
        ("cidr('192.168.0.0/16').ip()", 3),
        ("ip.isCanonical('2001:db8::abcd')", 3),
        ("url('https:://kubernetes.io/') == url('http://x.b')", 5),
        ("quantity('50k').add(20).sub(quantity('100k')).asInteger() > 0", 6),
        ("strings.quote('ABCDEFGHIJ abcdefghij') == strings.quote('ABCDEFGHIJ abcdefghij')", 11),
        ("'abc 123 def 123'.findAll('123', 1)", 2),
    ],
)
def test_library_function_costs_match_upstream(expression: str, expected: int) -> None:
    assert cost({"type": "object"}, expression) == expected


def test_matches_costs_the_same_as_a_function_and_as_a_method() -> None:
    assert cost(text(100), "matches(self, '^a+$')") == cost(text(100), "self.matches('^a+$')") == 42


def test_part_of_a_url_is_no_longer_than_the_url() -> None:
    assert cost(text(100), "url(self).getHost().contains('a')") == 82
