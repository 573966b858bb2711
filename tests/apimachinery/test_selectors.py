"""Label and field selectors: matching and syntax errors."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from minik8s.apimachinery.selectors import (
    EVERYTHING,
    NOTHING,
    SelectorError,
    from_label_selector,
    from_set,
    parse_fields,
    parse_labels,
    validate_label_selector,
)

WEB = {"app": "web", "tier": "front", "weight": "7", "empty": ""}


@pytest.mark.parametrize(
    ("text", "chosen"),
    [
        ("", True), ("app=web", True), ("app==web", True), ("app=db", False), ("app!=db", True), ("missing!=x", True),
        ("app", True), ("missing", False), ("!missing", True), ("!app", False), ("app in (web,db)", True),
        ("app in (db)", False), ("app notin (db)", True), ("missing notin (db)", True), ("app notin (web)", False),
        ("app=web,tier=front", True), ("app=web,tier=back", False), ("weight>6", True), ("weight>7", False),
        ("weight<8", True), ("app>1", False), ("empty=", True), ("empty in ()", True), (" app in ( web , db ) ", True),
        ("app in (web),!missing,weight>1", True), ("in notin (in)", True),
    ],
)  # fmt: skip
def test_label_selectors_match_the_expected_labels(text: str, chosen: bool) -> None:
    assert parse_labels(text).matches(WEB) is chosen


@pytest.mark.parametrize(
    ("text", "why"),
    [
        ("=", "found '=', expected: !, identifier, or 'end of string'"),
        ("a b", "unable to parse requirement: found 'b', expected: in, notin, =, ==, !=, gt, lt"),
        ("a in b", "unable to parse requirement: found 'b' expected: '('"),
        ("a in (b", "unable to parse requirement: found '', expected: ',' or ')'"),
        ("a=b c", "found 'c', expected: ',' or 'end of string'"),
        ("a,", "found '', expected: identifier after ','"),
        ("!", "unable to parse requirement: found '', expected: identifier"),
        ("a>b", "unable to parse requirement: values[0]: Invalid value: \"b\": for 'Gt', 'Lt' operators, the value must be an integer"),
    ],
)  # fmt: skip
def test_label_selector_syntax_errors_have_upstreams_messages(text: str, why: str) -> None:
    with pytest.raises(SelectorError) as error:
        parse_labels(text)
    assert str(error.value) == why


def test_invalid_key_or_value_error_states_the_rule() -> None:
    with pytest.raises(SelectorError, match='Invalid value: "-a": name part must consist of'):
        parse_labels("-a=b")
    with pytest.raises(SelectorError, match="a valid label must be an empty string"):
        parse_labels("a=-b-")


def test_selector_prints_in_canonical_form() -> None:
    assert str(parse_labels("tier in (b,a),app==web,!x,y")) == "app=web,tier in (a,b),!x,y"
    assert str(from_set({"b": "2", "a": "1"})) == "a=1,b=2"


words = st.text("abz09-_.", min_size=0, max_size=3)


@given(st.lists(st.text("ab=!,()<> innot", max_size=4), max_size=8).map("".join))
def test_printed_selector_parses_again(text: str) -> None:
    try:
        selector = parse_labels(text)
    except SelectorError:
        return
    assert parse_labels(str(selector)).requirements == selector.requirements


def test_label_selector_object_matches_like_its_string_form() -> None:
    selector = {
        "matchLabels": {"app": "web"},
        "matchExpressions": [
            {"key": "tier", "operator": "In", "values": ["front"]},
            {"key": "x", "operator": "DoesNotExist"},
        ],
    }
    assert from_label_selector(selector).matches(WEB)
    assert not from_label_selector(selector).matches({**WEB, "x": ""})
    assert from_label_selector({}) == EVERYTHING
    assert from_label_selector(None) is NOTHING
    assert not NOTHING.matches({})
    assert not NOTHING.empty


def test_invalid_label_selector_errors_have_field_paths() -> None:
    selector = {
        "matchLabels": {"a b": "c"},
        "matchExpressions": [{"key": "x", "operator": "In"}, {"key": "y", "operator": "Near"}],
    }
    found = [str(e) for e in validate_label_selector(selector, "spec.selector")]
    assert found[0].startswith('spec.selector.matchLabels: Invalid value: "a b": name part')
    assert (
        found[1]
        == "spec.selector.matchExpressions[0].values: Required value: must be specified when `operator` is 'In' or 'NotIn'"
    )
    assert (
        found[2] == 'spec.selector.matchExpressions[1].operator: Invalid value: "Near": not a valid selector operator'
    )


def test_an_index_can_be_used_for_exact_matches() -> None:
    assert parse_labels("app=web,x").exact_match("app") == "web"
    assert parse_labels("app in (a,b)").exact_match("app") is None


@pytest.mark.parametrize(
    ("text", "chosen"),
    [
        ("status.phase=Running", True), ("status.phase==Running", True), ("status.phase!=Running", False),
        ("status.phase=Running,spec.nodeName!=n1", True), ("spec.nodeName=", True), (",,", True), ("a=x\\,y", False),
    ],
)  # fmt: skip
def test_field_selectors_match_the_expected_fields(text: str, chosen: bool) -> None:
    assert parse_fields(text).matches({"status.phase": "Running", "spec.nodeName": "", "a": "x"}) is chosen


@pytest.mark.parametrize(
    ("text", "why"),
    [
        ("a", "invalid selector: 'a'; can't understand 'a'"),
        ("a=b=c", "invalid field selector: unescaped character in value: 61"),
        ("a=b\\x", "invalid field selector: invalid escape sequence: \\x"),
        ("a=b\\", "invalid field selector: invalid escape sequence: \\"),
    ],
)
def test_malformed_field_selectors_are_rejected(text: str, why: str) -> None:
    with pytest.raises(SelectorError) as error:
        parse_fields(text)
    assert str(error.value) == why


@given(st.dictionaries(st.text("ab.", min_size=1), st.text("xy\\,=", max_size=5), max_size=3))
def test_field_values_may_hold_anything_when_escaped(wanted: dict[str, str]) -> None:
    escaped = {k: v.replace("\\", "\\\\").replace(",", "\\,").replace("=", "\\=") for k, v in wanted.items()}
    selector = parse_fields(",".join(f"{k}={v}" for k, v in escaped.items()))
    assert selector.matches(wanted)
    assert parse_fields(str(selector)).terms == selector.terms


_REQUIREMENTS = ("a", "!b", "a=1", "b!=2", "a in (1,2)", "b notin (1)", "c>1", "a!=1", "!d")


@given(
    st.lists(st.sampled_from(_REQUIREMENTS), min_size=1),
    st.dictionaries(st.sampled_from("abcd"), st.sampled_from("123")),
)
def test_indexed_selector_matches_like_its_individual_requirements(said: list[str], labels: dict[str, str]) -> None:
    many = parse_labels(",".join(said * 20))
    assert many.matches(labels) is all(parse_labels(text).matches(labels) for text in said)
    assert many.matches(labels) is many.matches(labels)


def test_in_operator_works_with_many_values() -> None:
    selector = parse_labels(f"a in ({','.join(map(str, range(100)))})")
    assert selector.matches({"a": "99"})
    assert not selector.matches({"a": "100"})
