"""String formats, each with values that upstream accepts and rejects."""

import pytest

from minik8s.apimachinery.patterns import PatternError, matcher, validate_pattern
from minik8s.apimachinery.strfmt import format_named

FORMATS = {
    "bsonobjectid": (["0123456789abcdef01234567"], ["0123456789abcdef0123456", ""]),
    "byte": (["YQ==", "YWJj"], ["", "YQ=", "_-_-", "YW Jj"]),
    "cidr": (["10.0.0.0/8", "10.0.0.1/08", "::/0"], ["10.0.0.0", "10.0.0.0/33", "::/129"]),
    "creditcard": (["4111-1111-1111-1111"], ["4111111111111112"]),
    "date": (["2020-02-29", "0000-01-01"], ["2021-02-29", "2020-1-1", "2020-01-01T00:00:00Z"]),
    "date-time": (["2020-01-01T23:59:59.5+01:00", "2020-01-01t00:00:00z"], ["2020-01-01", "2020-01-01T24:00:00Z"]),
    "duration": (["1h30m", "0", "3 days", "5 µs"], ["", "5", "1 foo", "99999999999999999999s"]),
    "email": (["a@b", "A B <a@b.c>", '"a b"@c', "a@[1.2.3.4]"], ["a", "a b@c", "a..b@c", "<a@b", "a@b, c@d"]),
    "hexcolor": (["#fff", "FFFFFF"], ["#ffff", "ggg"]),
    "hostname": (["a.example.com", "localhost", "ä.de"], ["a_b.c", "-a", "a" * 64, ""]),
    "ipv4": (["1.2.3.4", "01.02.03.04", "::ffff:01.2.3.4"], ["1.2.3", "256.1.1.1", "::1"]),
    "ipv6": (["::1", "1:2:3:4:5:6:7:8"], ["1.2.3.4", "fe80::1%eth0", "1::2::3"]),
    "isbn": (["0321751043", "978-0321751041"], ["0321751044"]),
    "isbn10": (["080442957X"], ["978-0321751041"]),
    "isbn13": (["978-0321751041"], ["0321751043"]),
    "k8s-long-name": (["a", "a.b-c", "a" * 253], ["", "A", "a..b", "a" * 254]),
    "k8s-short-name": (["a", "0-a", "a" * 63], ["", "a.b", "a-", "a" * 64]),
    "mac": (["01:23:45:67:89:ab", "0123.4567.89ab", "0123456789ab"], ["01:23:45:67:89", "01:23-45:67:89:ab", "0123"]),
    "password": (["", "anything"], []),
    "rgbcolor": (["rgb( 1 , 2,255)"], ["rgb(256,1,1)", "rgb(1,2)"]),
    "ssn": (["123-45-6789"], ["123456789"]),
    "uri": (
        ["http://a/b?c", "/a b", "mailto:a", "http://[::1]:80/"],
        ["a/b", "http://a b", "http://a:b", "/%zz", "s://a["],
    ),
    "uuid": (["123E4567E89B12D3A456426614174000"], ["123e4567-e89b-12d3-a456-42661417400"]),
    "uuid3": (["123e4567-e89b-32d3-a456-426614174000"], ["123e4567-e89b-42d3-a456-426614174000"]),
    "uuid4": (["123e4567-e89b-42d3-a456-426614174000"], ["123e4567-e89b-42d3-c456-426614174000"]),
    "uuid5": (["123e4567-e89b-52d3-a456-426614174000"], ["123e4567-e89b-42d3-a456-426614174000"]),
}


@pytest.mark.parametrize("name", FORMATS)
def test_format_accepts_valid_and_rejects_invalid_values(name: str) -> None:
    fits = format_named(name)
    right, wrong = FORMATS[name]
    assert fits is not None
    assert [text for text in right if not fits(text)] == []
    assert [text for text in wrong if fits(text)] == []


def test_unknown_formats_have_no_validator() -> None:
    assert format_named("int32") is None
    assert format_named("my-own") is None


@pytest.mark.parametrize(
    ("pattern", "says"),
    [
        ("+", "missing argument to repetition operator: `+`"),
        ("[a", "missing closing ]: `[a`"),
        ("a{1001}", "invalid repeat count: `{1001}`"),
        ("(?=a)", "invalid or unsupported Perl syntax: `(?=`"),
    ],
)
def test_invalid_patterns_have_gos_error_messages(pattern: str, says: str) -> None:
    with pytest.raises(PatternError) as raised:
        matcher(pattern)
    assert str(raised.value) == f"error parsing regexp: {says}"
    assert matcher(r"^\pL+$")("Ärger")
    assert not matcher("^a$")("a\n")


def test_very_large_pattern_still_matches() -> None:
    large = matcher("^" + "(ab{500}c)" * 30 + "$")
    text = ("a" + "b" * 500 + "c") * 30
    assert large(text)
    assert not large(text + "c")


@pytest.mark.parametrize(
    ("pattern", "right", "wrong"),
    [
        (r"\p{Letter}", "ä", "1"),
        (r"\p{^letter}", "1", "ä"),
        (r"\P{Uppercase Letter}", "a", "A"),
        (r"\pl", "a", "1"),
        (r"\p{greek}", "λ", "l"),
        (r"\p{ASCII}", "a", "ä"),
        (r"[]\P{ASCII}]", "ä", "a"),
        (r"[[:digit:]\p{LC}]", "a", "あ"),
        (r"[1]\P{LC}", "1あ", "1a"),
        (r"\p{Assigned}", "a", "\u0378"),
        (r"\p{Cn}", "\u0378", "a"),
        (r"\Q\p{Letter}\E", r"\p{Letter}", "a"),
        (r"\\p{2}", r"\pp", "a"),
        (r"^[\p{L}\p{N}_]{1,512}$", "ä1", "-"),
    ],
)
def test_patterns_have_gos_unicode_classes(pattern: str, right: str, wrong: str) -> None:
    assert matcher(pattern)(right)
    assert not matcher(pattern)(wrong)


def test_any_byte_escape_is_refused_but_still_matches_for_stored_schemas() -> None:
    with pytest.raises(PatternError, match="invalid escape sequence"):
        validate_pattern(r"a\C")
    validate_pattern(r"\\C\Q\C\E")
    assert matcher(r"a\C")("ab")
