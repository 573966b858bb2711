"""Seeded random YAML is read as kubectl reads it, and what we write reads back the same for both."""

import json
import random
import subprocess
from pathlib import Path
from typing import Any

import pytest
import yaml

from minik8s.util.formats import reader, yamlwriter
from tests.cli.conftest import KUBECTL

NUMERIC = [*"0011789_.+-exobEX", "inf", "99999999999", ":"]
SYNTAX = [
    *"ayN~1=%@/#\t ", "on", "null", ": ", ", ", "[", "]", "{", "}", "- ", "? ", "\n ", "\n  - ", "\n  k: ", " #", "'", '"', "\\",
    "\\n", "|", "|-\n   ", ">\n   ", "|+\n   ", "&x ", "*x ", "<<: ", "<<", "!!str ", "!!int ", "!t ", "é", "\r\n", "2001-01-01",
    "\n...\n", "\u2028", "\x85", "\n\n",
]  # fmt: skip
#: The errors for text that kubectl alters or cuts.
LOSSES = ("unknown tag", "U+0085", "would be ignored", "duplicate key", "would override")
PLACES = ["%s", "[%s]", "{%s}", "{%s: 1}", "\n  p: &x {a: 1}\n  %s", '"%s"', "\n- %s"]


def fragment(chance: random.Random) -> str:
    return "".join(chance.choices(chance.choice([NUMERIC, SYNTAX]), k=chance.randint(1, 5)))


def head(number: int) -> dict[str, Any]:
    return {"apiVersion": "a/v1", "kind": "Thing", "metadata": {"name": f"n{number}"}}


def as_floats(value: Any) -> str:
    """Serialize a value for comparison with kubectl's: Go rounds large integers to floats, and ``true`` must differ
    from ``1``.
    """
    return json.dumps(json.loads(json.dumps(value), parse_int=float), sort_keys=True)


def read_by_kubectl(folder: Path, texts: list[str]) -> dict[str, str]:
    """Run the texts through kubectl, and return the field ``v`` of each accepted object by name."""
    for number, text in enumerate(texts):
        (folder / f"{number}.yaml").write_bytes(text.encode())
    command = [KUBECTL, "--kubeconfig=/dev/null", "label", "--local", "-o", "json", "-f", str(folder), "a=b"]
    printed = subprocess.run(command, capture_output=True, timeout=120, check=False).stdout
    objects = json.loads(b"[%b]" % printed.replace(b"\n}\n{\n", b"},{"))
    return {obj["metadata"]["name"]: as_floats(obj.get("v")) for obj in objects}


@pytest.mark.binary("kubectl")
def test_random_yaml_is_read_or_refused_as_by_kubectl(tmp_path: Path) -> None:
    chance = random.Random(1)
    texts = [f"{yamlwriter.dump(head(n))}v: {chance.choice(PLACES) % fragment(chance)}" for n in range(1500)]
    theirs = read_by_kubectl(tmp_path, texts)
    assert 500 < len(theirs) < len(texts)
    for number, text in enumerate(texts):
        try:
            ours = as_floats(reader.manifest_stream(text, "f")[0].value["v"])
        except reader.ReadError as error:
            if any(cause in error.cause for cause in LOSSES):
                continue
            ours = None
        assert ours == theirs.get(f"n{number}"), text


@pytest.mark.binary("kubectl")
def test_written_yaml_reads_back_unchanged(tmp_path: Path) -> None:
    chance = random.Random(2)
    strings = [*(fragment(chance) for _ in range(800)), "", "y", "0o17", "1_0", "12:30", "\ta\n", "a\n\n", "---"]
    objects = [{**head(number), "v": {f"{text}k": [text]}} for number, text in enumerate(strings)]
    objects.append({**head(len(objects)), "v": dict.fromkeys(["y", "no", "1e3", "~", "010", "="], 1e21)})
    texts = [yamlwriter.dump(obj) for obj in objects]
    assert [reader.load(text, "f") for text in texts] == objects
    assert [yaml.safe_load(text) for text in texts] == objects
    assert read_by_kubectl(tmp_path, texts) == {obj["metadata"]["name"]: as_floats(obj["v"]) for obj in objects}
