"""Generates ``fields.json.gz``, the numbers, names and types of all protobuf fields, from upstream's ``.proto`` files.

    python -m minik8s.apiserver.protobuf.generate api apimachinery apiextensions-apiserver kube-aggregator

The arguments are checkouts of those repositories of kubernetes. A field that the JSON schema lacks is an embedded
struct, whose fields appear in the outer object in JSON; it is marked as inline. Fields that the two spell differently
(``uID``, ``xKubernetesListType``) get the JSON spelling.
"""

import gzip
import re
import sys
from collections.abc import Iterable
from pathlib import Path

import orjson

from minik8s.apimachinery.resources import RESOURCES
from minik8s.apimachinery.schema import definition

HERE = Path(__file__).parent
_MESSAGE = re.compile(r"^message (\w+) \{$(.*?)^\}", re.MULTILINE | re.DOTALL)
_FIELD = re.compile(r"^  (?:(optional|repeated) ([\w.]+)|(map)<(\w+), ([\w.]+)>) (\w+) = (\d+)", re.MULTILINE)
_SCALARS = frozenset(("string", "bytes", "bool", "int32", "int64", "double", "uint64", "uint32"))
_MACHINERY_PACKAGES = ("pkg/api/resource", "pkg/apis/meta/v1", "pkg/runtime", "pkg/util/intstr")
#: Served groups outside kubernetes/api, and their repositories.
_OTHER_REPOSITORIES = {"apiextensions/v1": "apiextensions-apiserver", "apiregistration/v1": "kube-aggregator"}

type Field = list[str]


def _messages(text: str) -> dict[str, dict[str, Field]]:
    """Parse a ``.proto`` file into full message name -> field number -> [name, label, type]."""
    match = re.search(r"^package ([\w.]+);", text, re.MULTILINE)
    assert match is not None, "every proto file names its package"
    package = match[1]
    messages: dict[str, dict[str, Field]] = {}
    for name, body in _MESSAGE.findall(text):
        fields: dict[str, Field] = {}
        messages[f"{package}.{name}"] = fields
        for label, kind, is_map, _, value, field, number in _FIELD.findall(body):
            fields[number] = [field, is_map or label, _qualified(value or kind, package)]
    return messages


def _qualified(kind: str, package: str) -> str:
    if kind in _SCALARS:
        return kind
    return kind.removeprefix(".") if "." in kind else f"{package}.{kind}"


def _adapt_to_json(messages: dict[str, dict[str, Field]]) -> None:
    """Give the fields their JSON spelling and mark embedded structs as inline, in place."""
    for message, fields in messages.items():
        try:
            schema = definition("io.k8s." + message.removeprefix("k8s.io.").replace("_", "-"))
        except KeyError:
            continue
        if schema.kind != "object":
            continue
        json_names = {*schema.fields, *schema.off}
        spelling = {name.lower().replace("-", "").removeprefix("$"): name for name in json_names}
        for number, (name, label, kind) in fields.items():
            if name not in json_names:
                name = spelling.get(name.lower(), name)
            is_single_message = label == "optional" and kind not in _SCALARS
            if is_single_message and name not in json_names:
                label = "inline"
            fields[number] = [name, label, kind]


def generate(api: Path, apimachinery: Path, others: Iterable[Path] = ()) -> dict[str, dict[str, Field]]:
    """Return the messages of the two checkouts, and of the ``.proto`` files ``others``."""
    messages: dict[str, dict[str, Field]] = {}
    folders = {f"{(r.group or 'core').removesuffix('.k8s.io').split('.')[0]}/{r.version}" for r in RESOURCES}
    for folder in sorted(folders - _OTHER_REPOSITORIES.keys()):
        messages |= _messages((api / folder / "generated.proto").read_text())
    for folder in _MACHINERY_PACKAGES:
        messages |= _messages((apimachinery / folder / "generated.proto").read_text())
    for file in others:
        messages |= _messages(file.read_text())
    _adapt_to_json(messages)
    return messages


def main(folders: Iterable[str]) -> int:
    """Write ``fields.json.gz`` from the checkouts in ``folders``, which have their repositories' names."""
    checkouts = {path.name: path for path in map(Path, folders)}
    others = [checkouts[name] / "pkg/apis" / folder / "generated.proto" for folder, name in _OTHER_REPOSITORIES.items()]
    data = orjson.dumps(generate(checkouts["api"], checkouts["apimachinery"], others))
    with (HERE / "fields.json.gz").open("wb") as output, gzip.GzipFile("", "wb", 9, output, mtime=0) as packed:
        packed.write(data)
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
