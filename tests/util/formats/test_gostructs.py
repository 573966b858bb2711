"""JSON is read as Go's ``encoding/json`` reads it into a struct."""

import pytest

from minik8s.util.formats import gostructs

ITEM = gostructs.fields("User", "Env")
SHAPE = gostructs.fields(config=ITEM, items=[ITEM], byName={"*": ITEM})


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (b'{"CONFIG": {"user": "a", "other": 1}}', {"config": {"User": "a", "other": 1}}),
        (b'{"Items": [{"ENV": ["a"]}]}', {"items": [{"Env": ["a"]}]}),
        (b'{"byname": {"user": {"user": "a"}, "User": {}}}', {"byName": {"user": {"User": "a"}, "User": {}}}),
        (b'{"config": {"User": "a", "user": "b", "User": "c"}}', {"config": {"User": "c"}}),
        (b'{"config": {"User": "a"}, "Config": {"Env": []}, "CONFIG": null}', {"config": {"User": "a", "Env": []}}),
        (b'{"config": {"User": "a", "user": null, "Env": ["b"], "env": null}}', {"config": {"User": "a", "Env": None}}),
        ('{"config": {"U\u017fer": "a"}}'.encode(), {"config": {"User": "a"}}),
        (b'{"a": "\xe2\x82 \\ud83d \\ud83d\\ude00"}', {"a": "\ufffd\ufffd \ufffd \U0001f600"}),
        (b'{"a": 18446744073709551615}', {"a": 2**64 - 1}),
    ],
)
def test_fields_match_in_any_case(text, expected):
    assert gostructs.loads(text, SHAPE) == expected


@pytest.mark.parametrize(
    "text", [b"", b"NaN", b"{} {}", b"\xef\xbb\xbf{}", b"[" * 100_000], ids=lambda text: repr(text[:9])
)
def test_what_is_not_json_is_refused(text):
    with pytest.raises(ValueError):
        gostructs.loads(text, SHAPE)
