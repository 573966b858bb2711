"""Expected values are what kubectl 1.34 makes of the same text."""

import json
from pathlib import Path

import pytest

from minik8s.util.formats import reader
from minik8s.util.formats.reader import jsonvalues, source


def values(data: bytes | str) -> list[object]:
    return [document.value for document in reader.manifest_stream(data, "f.yaml")]


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("[Y, n, on, OFF, yEs, ~, Null]", [True, False, True, False, "yEs", None, None]),
        ("[1234e567, 1e3, 1.0, .5, 1e21, 0755, 08, 0o17, 0X1f, 1_000]", ["1234e567", 1000, 1, 0.5, 1e21, 493, 8, 15, 31, 1000]),
        ("[12:30, 2024-13-45, 2024-01-01, =, <<, _1, 1.2.3]", ["12:30", "2024-13-45", "2024-01-01", "=", "<<", "_1", "1.2.3"]),
        ("[99999999999999999999999, 0x1ffffffffffffffff]", [1e23, "0x1ffffffffffffffff"]),
        ("[!!str 1, !!int '1', ! 1, !!binary aGk=, !!set {a}]", ["1", 1, "1", "hi", {"a": None}]),
        ("{y: 1, 0x10: 2, 1.10: 3, 1e6: 4, 1.23456789: 5}", {"true": 1, "16": 2, "1.1": 3, "1e+06": 4, "1.2345679": 5}),
        ("[&a 1, &a 2, *a]", [1, 2, 2]),
        ("{a: 2, <<: {a: 2, b: 2}, b: 3}", {"a": 2, "b": 3}),
        ("{a: [1], a: [1]}", {"a": [1]}),
        ("{<<: [{a: 1}, {a: 2, b: 2}], '<<': 3}", {"a": 1, "b": 2, "<<": 3}),
        (r"""[a:, b:, "it\'s", 'c:\', \/, {"k":[1]}]""", ["a:", "b:", "it's", "c:\\", "\\/", {"k": [1]}]),
        ("|\n  no final newline", "no final newline\n"),
    ],
)  # fmt: skip
def test_scalar_values_match_kubectl(text: str, expected: object) -> None:
    assert json.dumps(values(f"v: {text}")) == json.dumps([{"v": expected}])


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ("v: .inf", "no infinity"),
        ("v: !!int x", "cannot decode !!str `x` as a !!int"),
        ("v: !!binary a", "invalid base64"),
        ("v: *x", "unknown anchor 'x'"),
        ("v: &x [*x]", "contains itself"),
        ("v: {{ .Values.name }}", "invalid map key"),
        ("~: 1", "unsupported map key null"),
        ("<<: 1", "map merge requires"),
        ("v: [http://a/?b]", "quote a value with '?'"),
        (r'v: "\/"', "unknown escape"),
        ("v: 'open\n\n", "unexpected end of stream"),
        ("v: \x1b[0m", "control characters are not allowed (U+001B)"),
        ("v:\xa0a: b: c", "no-break space"),
        ("```", "Markdown fence"),
        ("--- v: 1", "invalid document separator"),
        ("v: " + "[" * 5000, "exceeded max depth of 200"),
    ],
)
def test_errors_name_the_file_its_line_and_the_cause(text: str, cause: str) -> None:
    with pytest.raises(reader.ReadError) as caught:
        values(f"a: &x 1\n---\nb: 2\n{text}")
    assert str(caught.value).startswith("f.yaml: line 4: ")
    assert cause in caught.value.cause


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ('{"a":1}{"a":2.0} null\n{"a":"\\ud83d\\ude00\\/"}', [{"a": 1}, {"a": 2}, {"a": "😀/"}]),
        ('{"a":1}\n---\n{"a":NaN}', [{"a": 1}, {"a": "NaN"}]),
        ("{a: y}", [{"a": True}]),
        ("---\n# only a comment\n---\na: 1\n---# next\na: 2\n---", [{"a": 1}, {"a": 2}]),
        ("a: 1\n---\n\ufeffa: 2\n", [{"a": 1}, {"a": 2}]),
    ],
)
def test_streams_are_split_into_documents_as_by_kubectl(text: str, expected: list[object]) -> None:
    assert values(text) == expected


def test_broken_json_is_reported_as_json() -> None:
    with pytest.raises(reader.ReadError, match="line 3: invalid JSON: expecting ','"):
        values('{\n"a": 1\n"b": 2}')


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16-le", "utf-16-be"])
@pytest.mark.parametrize("newline", ["\n", "\r\n"])
@pytest.mark.parametrize("text", ["a: |\n  Zoë\n---\nb: 1", '{\n"a": "Zoë\\n"\n}\n{"b": 1}'])
def test_boms_utf16_and_crlf_are_decoded(text: str, newline: str, encoding: str) -> None:
    mark = "\ufeff" if "16" in encoding else ""
    assert values((mark + text.replace("\n", newline)).encode(encoding)) == [{"a": "Zoë\n"}, {"b": 1}]


@pytest.mark.parametrize(
    ("encoding", "cause"),
    [
        ("latin-1", "line 2: byte 0xeb is not valid UTF-8"),
        ("utf-32", "line 1: byte 0xff is not valid UTF-8; save the file as UTF-8"),
    ],
)
def test_unsupported_encoding_is_refused_with_the_remedy(encoding: str, cause: str) -> None:
    with pytest.raises(reader.ReadError, match=cause):
        reader.load("a: 1\nb: Zoë\n".encode(encoding), "f")


@pytest.mark.parametrize("read", [reader.manifest_stream, reader.documents, reader.load])
@pytest.mark.parametrize(
    ("data", "cause"),
    [
        (b"a: 1\nb: Zo\xeb\n", "line 2: byte 0xeb"),
        ("a: 1\n".encode("utf-16-le"), "line 1: control characters"),
        (b"  a: 1\nb: 2\n", "line 2: "),
        (b"a: 1\r---\rb: 2\r", "line 1: a line ends with CR alone"),
        (b"a: |\n  b\r\r\n  c\n", "line 2: a line ends with CR alone"),
        ('a: 1\nb: "c\x85d"\n'.encode(), "line 2: YAML reads U[+]0085"),
        (b"kind: A\nkind: B\n", "line 2: duplicate key 'kind'"),
        (b"a: 1\na: true\n", "line 2: duplicate key 'a'"),
        (b'{"a": 1, "a": 2}', "line 1: duplicate key 'a'"),
        (b"a: 1\n<<: {a: 2}\n", "line 2: << would override 'a'"),
        (b"password: !secret\n", "line 1: unknown tag !secret"),
        (b"password: !!secret\n", "line 1: unknown tag !!secret"),
        (b"a: !!binary /w==\n", "line 1: the !!binary value is not UTF-8"),
        (b'{"a": "\\ud83d"}', "line 1: "),
    ],
)
def test_text_that_would_be_altered_or_cut_is_refused(read, data: bytes, cause: str) -> None:
    with pytest.raises(reader.ReadError, match=cause):
        read(data, "f")


@pytest.mark.parametrize("text", ["a: 1\n---\nb: 2", "a: 1\n---\n[", '{"a": 1}\n{"b": 2}', "---\n---\na: 1"])
@pytest.mark.parametrize("read", [reader.load, reader.document])
def test_a_file_of_one_document_may_have_no_second(read, text: str) -> None:
    with pytest.raises(reader.ReadError, match="would be ignored"):
        read(text, "f")


@pytest.mark.parametrize("text", ["---\na: 1\n---\n# b: 2\n---\n", "a: 1\n...\n", "a: 1\r"])
def test_what_loses_nothing_may_follow_a_document(text: str) -> None:
    assert reader.load(text, "f") == {"a": 1}


def test_a_request_body_is_read_as_by_upstream() -> None:
    assert reader.request_body(b"a: 1\ra: !t x\n---\nb: 2", reader.Limits()).value == {"a": "x"}


def test_yaml_aliases_are_expanded_to_independent_copies() -> None:
    value = reader.load("a: &a {l: [1]}\nb: *a\nc: {<<: *a}", "f")
    value["a"]["l"].append(2)
    assert value["b"] == value["c"] == {"l": [1]}


def test_lines_of_fields_count_from_the_top_of_the_file() -> None:
    for read in (reader.documents, reader.manifest_stream):
        second = read("é: 1\n---\na: {x: [1]}\nb:\n- 1\n- c: 2\n  d: 3\n", "f")[1]
        assert [second.line_of("b", 1, "d"), second.line_of("b", 1, "absent"), second.line_of()] == [7, 6, 3]


@pytest.mark.parametrize(
    ("text", "limit"),
    [
        ("a0: &a0 [x]\n" + "".join(f"a{n + 1}: &a{n + 1} [{f'*a{n},' * 10}]\n" for n in range(12)), "99% of it"),
        (f"a: &a [{'x,' * 100}]\nb: [{'*a,' * 90}]\n---\n" * 200, "1,000,000 nodes"),
        (f"a: &a {'x' * 1_000_000}\nb: [{'*a,' * 70}]", "67,108,864 characters"),
        (f"a: &a {'[' * 150}{']' * 150}\nb: {'[' * 150}*a{']' * 150}", "depth of 200"),
        ('{"a":' * 201 + "1" + "}" * 201, "depth of 200"),
        ('{"a":' * 100_000, "depth of 200"),
        ("a: 1\n---\n" * 100_001, "100,000 documents"),
        ('{"a": [' + "0," * 2_999_999 + "0]}", "3,000,000 list items"),
    ],
    ids=lambda text: text[:20],
)
def test_exceeded_limit_is_refused_with_the_remedy(text: str, limit: str) -> None:
    with pytest.raises(reader.ReadError, match=limit):
        values(text)


@pytest.mark.parametrize(
    ("text", "entries"),
    [
        ("a: |\n  1,2,3,4,5,6,7,8\nb: 1,2,3,4\n", 2),
        ("a:\n- 1\n- {b: [], c: '[,,,,]'}\n---\nd: &x [1] # ,,,\ne: *x\n", 8),
        ("{a: '1,2,3,4,5,6', b: [1]}", 3),
        (r'{"a": "1,2\",[3,4", "b\\": [ ], "c": ["", {}, [true, null]]} {"d": ["{,"]}', 10),
    ],
)
def test_the_limit_of_entries_counts_entries(text: str, entries: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(jsonvalues, "_SLICE_CHARACTERS", 3)
    monkeypatch.setattr(source, "MAX_ENTRIES", entries)
    assert values(text)
    monkeypatch.setattr(source, "MAX_ENTRIES", entries - 1)
    with pytest.raises(reader.ReadError, match="list items and mapping entries"):
        values(text)


def test_an_endless_file_is_cut_off(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setattr(source, "MAX_BYTES", 1 << 20)
    with pytest.raises(reader.ReadError, match="/dev/zero: larger than the limit of 1 MiB"):
        reader.load_file("/dev/zero")
    with pytest.raises(reader.ReadError, match="is a directory"):
        reader.load_file(tmp_path)


def test_env_files_keep_values_as_written() -> None:
    data = b'\xef\xbb\xbfA=one \r\n  # comment\r\n\r\n\tB="x=y"\x0c#z\r\nFROM_SHELL\r\nUNSET'
    expected = [(1, "A", "one "), (4, "B", '"x=y"\x0c#z'), (5, "FROM_SHELL", "hi"), (6, "UNSET", "")]
    assert reader.env_file(data, "f", {"FROM_SHELL": "hi"}) == expected
    with pytest.raises(reader.ReadError, match="CR alone"):
        reader.env_file(b"A=1\rB=2\n", "f")
    with pytest.raises(reader.ReadError, match="not valid UTF-8; save the file as UTF-8"):
        reader.env_file("A=1".encode("utf-16"), "f")


def test_a_tab_is_named_as_the_cause() -> None:
    with pytest.raises(reader.ReadError, match="indent with spaces, not tabs"):
        values("a:\n\tb: 1")
