"""What the gateway leaves of a Secret."""

import asyncio
import base64
import json

import pytest

from minik8s.cli.dashboard import secrets
from minik8s.cli.util.errors import CliError

ENCODED = base64.b64encode(b"marker-now").decode()
ANNOTATIONS = {"applied": '{"stringData":{"pin":"marker-old"}}', "dsn": "db://marker-now", "raw": ENCODED, "a": "kept"}
SECRET = {"kind": "Secret", "metadata": {"name": "db", "annotations": ANNOTATIONS}, "data": {"pin": ENCODED, "no": ""}}
TABLE = {"rows": [{"cells": ["db"], "object": {"kind": "PartialObjectMetadata", "metadata": SECRET["metadata"]}}]}


def leaks(text):
    return "marker" in text or ENCODED in text


@pytest.mark.parametrize("document", [SECRET, {"metadata": {}, "items": [SECRET]}, TABLE])
def test_response_and_watch_event_keep_the_name_and_no_value(document):
    event = json.dumps({"type": "ADDED", "object": document}).encode() + b"\n"

    async def chunks():
        for start in range(0, len(event), 7):
            yield event[start : start + 7]

    async def watched():
        return b"".join([chunk async for chunk in secrets.conceal_watch(chunks())])

    for sent in (secrets.conceal_response(json.dumps(document).encode()), asyncio.run(watched())):
        assert b'"name":"db"' in sent
        assert not leaks(sent.decode())


def test_placeholder_changes_with_the_value_and_cannot_be_stored():
    concealed = secrets.conceal(SECRET)
    other = secrets.conceal({**SECRET, "data": {"pin": base64.b64encode(b"marker-new").decode()}})
    assert concealed["metadata"]["annotations"]["a"] == "kept"
    assert concealed["data"]["pin"] != other["data"]["pin"]
    with pytest.raises(CliError, match="stringData"):
        secrets.refuse_placeholders({"stringData": {"renamed": concealed["data"]["pin"]}})


def test_error_that_quotes_the_object_keeps_only_its_cause():
    message = f"patch: Invalid value: {json.dumps(json.dumps(SECRET))}: illegal base64 data near {ENCODED}"
    assert secrets.conceal_message(message, SECRET) == (
        "patch: Invalid value: (hidden): illegal base64 data near (hidden)"
    )


def test_namespace_named_secrets_is_not_concealed():
    assert secrets.holds_secrets("/api/v1/namespaces/secrets/secrets/db")
    assert not secrets.holds_secrets("/api/v1/namespaces/secrets/configmaps")
